package call

import (
	"errors"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A request with push settings has a kind of its own, whose layout appends them to the released one.

// Kind implements Request.
func (m *CreateSubscription) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *UpdateSubscription) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *WithOptions) Kind() Kind { return kindOf(m) }

const withOptionsKind, withPushOptionsKind Kind = 128, 202

func hasPush[T any](request *T) bool { return PushOf(request) != model.Push{} }

// PushOf returns the push settings in a Client call or Request, or the zero value.
func PushOf(request any) model.Push {
	switch r := request.(type) {
	case *Admin:
		return PushOf(r.Request)
	case *WithOptions:
		return PushOf(r.Request)
	case *CreateSubscriptionCall:
		return r.Settings.Push
	case *CreateSubscription:
		return r.Settings.Push
	case *UpdateSubscription:
		return r.Settings.Push
	}
	return model.Push{}
}

func updateSubscriptionFields() tagged.Fields[any] {
	asked := from(func(r *UpdateSubscription) *model.SubscriptionSettings { return &r.Settings })
	keep := from(func(r *UpdateSubscription) *bool { return &r.KeepPushSettings })
	return tagged.Within(asked, SubscriptionSettings.Tagged(),
		tagged.Value(1, "keeping the push settings without an endpoint", compat.V6, keep, (*wire.Codec).Bool))
}

// CodePush encodes or decodes push settings.
func CodePush(c *wire.Codec, p *model.Push) {
	wire.String(c, &p.URL)
	wire.Uint(c, &p.Format)
	wire.String(c, &p.Secret)
	wire.Uint(c, &p.Concurrency)
	wire.String(c, &p.Principal)
	c.Bool(&p.Restored)
}

// codePushIfSet codes the end of a request whose kind has push settings.
func codePushIfSet(c *wire.Codec, p *model.Push) {
	if *p == (model.Push{}) {
		return
	}
	if CodePush(c, p); *p == (model.Push{}) {
		c.Fail(errors.New("the push settings are empty"))
	}
}
