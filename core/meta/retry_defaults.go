package meta

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file has the defaults of cluster version 8 for messages that fail: an attempt limit comes with a circuit
// breaker, and a share group has no limit that its user has not asked for.

// defaultBreaker turns the breaker on for a subscription that gets an attempt limit, unless the request names it.
// One that a Pub/Sub client has created counts attempts as Google's service does.
func (s *state) defaultBreaker(d *model.Subscription, oldLimit uint32, asked model.Toggle) {
	getsLimit := oldLimit == 0 && d.Settings.MaxAttempts > 0
	if s.clusterVersion >= compat.V8 && getsLimit && asked == 0 && !d.IsFromPubSub() {
		d.Settings.CircuitBreaker = model.On
	}
}

// withGroupRetries replaces Kafka's defaults in a subscription that a share group has created: five attempts without a
// backoff drop every record in an outage of a second. A group with a dead-letter topic or its own limit keeps them.
func (s *state) withGroupRetries(set model.SubscriptionSettings) model.SubscriptionSettings {
	config := s.GroupConfig(set.ShareGroup).Share
	hasDefaultLimit := config.MaxAttempts == 0 && set.MaxAttempts == model.DefaultShareAttempts
	if set.Automatic != model.On || !set.Discards() || !hasDefaultLimit {
		return set
	}
	set.MaxAttempts = 0
	if kafka := config.Settings(""); set.MinBackoff == kafka.MinBackoff && set.MaxBackoff == kafka.MaxBackoff {
		set.MinBackoff = 0
		set.MaxBackoff = 0
	}
	return set
}

// upgradeRetries keeps the messages safe in a subscription from before cluster version 8.
func (s *state) upgradeRetries(d *model.Subscription) {
	d.Settings = s.withGroupRetries(d.Settings)
	if d.HadPushBreaker() {
		d.Settings.CircuitBreaker = model.On
	}
}

// upgradeAllRetries takes the subscriptions to cluster version 8, at its finalization or in a restore.
func (s *state) upgradeAllRetries() {
	for _, old := range s.Subscriptions() {
		d := *old
		s.upgradeRetries(&d)
		if d.Settings != old.Settings {
			s.change(d)
		}
	}
}
