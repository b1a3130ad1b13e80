package meta

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// maxPushSubscriptions bounds the workers of a node, which may coordinate all subscriptions.
const maxPushSubscriptions = 1000

// checkPushLimit refuses a change that would add a push subscription beyond the limit.
func (s *state) checkPushLimit(before, after model.Push) *model.Error {
	if before.URL != "" || after.URL == "" {
		return nil
	}
	if s.totals.pushSubscriptions >= maxPushSubscriptions {
		return full("push subscriptions", maxPushSubscriptions, "delete some")
	}
	return nil
}

// notePushChange maintains a subscription's PushChanged.
func (s *state) notePushChange(d *model.Subscription, before model.Push) {
	if d.Settings.Push != before && s.recordsAccessChanges() {
		d.PushChanged = s.version
	}
}

// comparePush names no values, because the caller may not be allowed to see them.
func comparePush(diff *differences, there, asked model.Push) {
	if there.URL == "" {
		there = model.Push{} // a creation cannot name the settings that wait for an endpoint
	}
	if there.Principal = asked.Principal; there != asked {
		*diff = append(*diff, "push differs")
	}
}

// withoutPushCredentials returns the subscriptions as a backup holds them.
func withoutPushCredentials(subscriptions []*model.Subscription) []*model.Subscription {
	subscriptions = slices.Clone(subscriptions)
	for i, d := range subscriptions {
		if d.Settings.Push != (model.Push{}) {
			subscriptions[i] = new(*d)
			subscriptions[i].Settings.Push = d.Settings.Push.ForBackup()
		}
	}
	return subscriptions
}
