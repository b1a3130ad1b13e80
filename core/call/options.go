package call

import (
	"errors"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Options holds what later cluster versions add to the creation or update of a topic or subscription.
type Options struct {
	Labels       model.Labels // added or overwritten
	RemoveLabels []string
	// Exclusive makes a creation fail with ALREADY_EXISTS if another request created the name.
	Exclusive bool
	Cleanup   model.Cleanup // for topics; it selects the kind
	// KafkaConfig and RemoveKafkaConfig change model.Topic.KafkaConfig like labels.
	KafkaConfig       model.Labels
	RemoveKafkaConfig []string

	// The remaining fields are for subscriptions.
	Alias     string        // creation only; see model.Subscription
	Retention time.Duration // see model.Subscription; 0: unchanged
}

// WithOptions is a CreateTopic, UpdateTopic, CreateSubscription or UpdateSubscription
// with options. Both take effect in one log entry, or neither does.
type WithOptions struct {
	Request Request
	Options
	Token uint64 // chosen by the gateway, so that an exclusive creation recognizes its own retries
}

// optionFields returns the tagged fields of a WithOptions: its own, and those of its request.
func optionFields(ofRequest tagged.Fields[any]) tagged.Fields[any] {
	const name = "storing Kafka's topic configuration"
	request := from(func(m *WithOptions) any { return m.Request })
	set := from(func(m *WithOptions) *model.Labels { return &m.KafkaConfig })
	remove := from(func(m *WithOptions) *[]string { return &m.RemoveKafkaConfig })
	return tagged.Within(request, ofRequest,
		tagged.List(firstOptionTag, name, compat.V4, set, CodeLabels),
		tagged.List(firstOptionTag+1, name, compat.V4, remove, codeKeys))
}

// firstOptionTag is the lowest tag of an option. The requests inside a WithOptions use the lower ones.
const firstOptionTag = 16

func codeKeys(c *wire.Codec, keys *[]string) { wire.Slice(c, keys, wire.String[string]) }

// Unwrap returns the request inside a WithOptions, and any other request as it is.
func Unwrap(req Request) Request {
	if w, ok := req.(*WithOptions); ok {
		return w.Request
	}
	return req
}

// SettingsOf returns the subscription settings that a metadata command names, if any.
func SettingsOf(req Request) model.SubscriptionSettings {
	switch r := Unwrap(req).(type) {
	case *CreateSubscription:
		return r.Settings
	case *UpdateSubscription:
		return r.Settings
	}
	return model.SubscriptionSettings{}
}

// KnownSince implements Creation.
func (m *WithOptions) KnownSince(version uint64) Request {
	w := *m
	if c, ok := w.Request.(Creation); ok {
		w.Request = c.KnownSince(version)
	}
	return &w
}

// DetachTopic deletes a topic but lets its subscriptions read the remaining messages. The name is
// free at once. The messages are deleted with the last subscription.
type DetachTopic struct{ Name string }

// Kind implements Request.
func (m *DetachTopic) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *WithOptions) Code(c *wire.Codec) {
	var kind Kind
	own := m.Kind()
	if m.Request != nil {
		kind = m.Request.Kind()
	}
	if wire.Uint(c, &kind); c.Decoding && kind != 0 {
		inner := create(kind)
		if _, nested := inner.(*WithOptions); inner == nil || nested {
			c.Fail(fmt.Errorf("call kind %d takes no options", kind))
			return
		}
		m.Request = inner
	}
	if c.Decoding && (m.Kind() != own || kind == 0 && own == withPushOptionsKind) {
		c.Fail(fmt.Errorf("call kind %d cannot hold kind %d", own, kind))
		return
	}
	if m.Request != nil {
		m.Request.Code(c)
	}
	CodeLabels(c, &m.Labels)
	codeKeys(c, &m.RemoveLabels)
	c.Bool(&m.Exclusive)
	wire.String(c, &m.Alias)
	c.Duration(&m.Retention)
	if wire.Uint(c, &m.Token); own == withCleanupKind {
		if CodeCleanup(c, &m.Cleanup); m.Kind() != own {
			c.Fail(errors.New("the cleanup settings are empty"))
		}
	}
}

// Code implements wire.Coder.
func (m *DetachTopic) Code(c *wire.Codec) { wire.String(c, &m.Name) }

// CodeLabels encodes or decodes labels.
func CodeLabels(c *wire.Codec, labels *model.Labels) {
	wire.Slice(c, (*[]model.Label)(labels), func(c *wire.Codec, l *model.Label) {
		wire.String(c, &l.Key)
		wire.String(c, &l.Value)
	})
}

// Lookup reads a definition from the node's catalog, without asking partitions or coordinators.
type Lookup struct {
	Topic string
	Alias string // of a subscription; if set, Topic is not used
	Fresh bool   // wait for a read barrier even if the local catalog has the name
}

// LookupResult is the response to Lookup. Subscription is set only for an alias.
type LookupResult struct {
	Topic          model.Topic
	Subscription   model.Subscription
	ClusterVersion compat.Version // set if the call names an alias
}

func (c *Lookup) client() *row { return rowOf(c) }
