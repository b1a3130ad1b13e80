package authz

import (
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// push lets only a caller that could read the messages itself decide what is posted, and where.
func (k checker) push(ref string, asked model.SubscriptionSettings) *model.Error {
	posts := asked.Push != model.Push{} && asked.Push.URL != model.NoPush
	if asked.Push == (model.Push{}) && asked.Filter != "" && k.catalog != nil {
		s, ok := k.catalog.Subscription(ref)
		posts = ok && s.Settings.Push.URL != ""
	}
	if !posts {
		return nil
	}
	err := k.need(auth.Consume, ref)
	if err != nil {
		err.Message += ", which push delivery requires"
	}
	return err
}

// OwnPush returns the call with the principal of the push URL that it sets, if any. It does not modify c.
func OwnPush(policy auth.Policy, caller auth.Caller, c call.Client) call.Client {
	if caller.Builtin != 0 || !call.PushOf(c).URL.IsSet() {
		return c
	}
	switch c := c.(type) {
	case *call.CreateSubscriptionCall:
		c = new(*c)
		c.Settings.Push.Principal = pushPrincipal(policy, caller, c.Topic+"/"+c.Name)
		return c
	case *call.Admin:
		return &call.Admin{Request: ownUpdate(policy, caller, c.Request)}
	}
	return c
}

// pushPrincipal returns the caller, or its group if only that may consume the subscription. Delivery has no token
// that could prove a membership.
func pushPrincipal(policy auth.Policy, caller auth.Caller, ref string) string {
	for _, r := range policy.RulesOf(caller) { // the caller's own come first
		if (auth.Rules{r}).Allow(auth.Consume, ref) {
			return r.Principal
		}
	}
	return caller.Principal
}

func ownUpdate(policy auth.Policy, caller auth.Caller, req call.Request) call.Request {
	switch r := req.(type) {
	case *call.WithOptions:
		r = new(*r)
		r.Request = ownUpdate(policy, caller, r.Request)
		return r
	case *call.UpdateSubscription:
		r = new(*r)
		r.Settings.Push.Principal = pushPrincipal(policy, caller, r.Subscription)
		return r
	}
	return req
}

// hiddenSecret says only that there is a secret.
const hiddenSecret model.PushSecret = "?"

// hidePushCredentials reduces a URL to its origin for a caller that may not manage the subscription. No API returns
// the signing secret, and such a caller does not get its digest either.
func hidePushCredentials(policy auth.Policy, caller auth.Caller, s *model.Subscription) {
	p := &s.Settings.Push
	if p.URL == "" || policy.RulesOf(caller).Allow(auth.Manage, s.Ref()) {
		return
	}
	p.URL = p.URL.Origin()
	if p.Secret != "" {
		p.Secret = hiddenSecret
	}
}
