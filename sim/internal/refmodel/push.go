package refmodel

import (
	"cmp"
	"strings"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file follows docs/guides/push.md. No worker runs in these clusters, so the settings affect no delivery.

// patchPush returns the settings after an update, and adds a refusal if they are incomplete.
func (s *step) patchPush(ref string, set, update model.Push) model.Push {
	if update == (model.Push{}) {
		return set
	}
	if update.URL == model.NoPush {
		s.refuseIf(update != model.Push{URL: model.NoPush}, model.InvalidArgument)
		return model.Push{}
	}
	if update.URL != "" {
		set.URL, set.Principal, set.Restored = update.URL, "", false
		if caller := s.caller(); caller != nil && caller.Builtin == 0 {
			set.Principal = s.pushPrincipal(caller, ref)
		}
	}
	patch(&set.Secret, update.Secret, model.NoSecret)
	set.Format = cmp.Or(update.Format, set.Format, model.PushJSON)
	set.Concurrency = cmp.Or(update.Concurrency, set.Concurrency, 16)
	s.refuseIf(set.URL == "" || set.Concurrency > 256 || set.Secret == lostSecret && !set.Restored, model.InvalidArgument)
	return set
}

// pushPrincipal returns the first of the caller and its groups that may consume.
func (s *step) pushPrincipal(caller *auth.Caller, ref string) string {
	for _, principal := range append([]string{caller.Principal}, caller.Groups.Principals()...) {
		if s.grantedTo(principal).allow(auth.Consume, ref) {
			return principal
		}
	}
	return caller.Principal
}

// lostSecret stands for a secret that the backup omitted, or that the caller may not compare.
const lostSecret = "?"

// origin assumes a URL without a user.
func origin(u model.PushURL) model.PushURL {
	parts := strings.SplitN(string(u), "/", 4)
	return model.PushURL(strings.Join(parts[:min(len(parts), 3)], "/"))
}

func restoredPush(p model.Push) model.Push {
	if p.Secret != "" {
		p.Secret = lostSecret
	}
	p.URL, p.Principal, p.Restored = origin(p.URL), "", p.URL != ""
	return p
}

// visibleSettings returns a subscription's settings as the caller sees them.
func (s *step) visibleSettings(d *sub) model.SubscriptionSettings {
	set := d.settings
	if !s.rulesOf(s.caller()).allow(auth.Manage, d.ref) {
		if set.Push.URL != "" && set.Push.Secret != "" {
			set.Push.Secret = lostSecret
		}
		set.Push.URL = origin(set.Push.URL)
	}
	return set
}

// mayPush reports whether the caller may make a change, as far as it affects what is posted. d may be nil.
func (rs rules) mayPush(ref string, d *sub, update model.SubscriptionSettings) bool {
	affects := update.Push != model.Push{} || update.Filter != "" && d != nil && d.settings.Push.URL != ""
	return !affects || update.Push.URL == model.NoPush || rs.allow(auth.Consume, ref)
}

// sameSettings ignores who set the push URL.
func sameSettings(a, b model.SubscriptionSettings) bool {
	a.Push.Principal = b.Push.Principal
	return a == b
}
