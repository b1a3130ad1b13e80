package metrics

import (
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// reportBacklogAndLosses reports the messages that a subscription has yet to handle, and those that it never will.
func reportBacklogAndLosses(to engine.Sink, r *call.GetSubscriptionResult) {
	ref := r.Subscription.Ref()
	// An autoscaler would take the sum of some partitions for the whole.
	if count, _, known := r.Backlog(); known {
		backlog := to.Gauge("tapedeck_subscription_backlog", "Stored messages that are not acknowledged.", "subscription")
		backlog(float64(count), ref)
	}
	unhandled := &r.Description.Unhandled
	if !unhandled.Known {
		return // zeros would deny losses that were not counted
	}
	lost := to.Counter("tapedeck_subscription_lost_total",
		"Messages that retention deleted before they were acknowledged.", "subscription")
	lost(float64(unhandled.Losses.Count), ref)
	recent := to.Gauge("tapedeck_subscription_recent_loss", "1 for an hour after a message was lost.", "subscription")
	recent(engine.One(diagnosis.IsRecentLoss(unhandled.Losses) && !r.IsRedriveRecord), ref)
	skipped := to.Counter("tapedeck_subscription_discarded_by_skip_total",
		"Messages that an operator has discarded.", "subscription")
	skipped(float64(unhandled.DiscardedBySkip), ref)
}

// reportGroupLosses reports every consumer group that is coordinated here and has lost messages.
func reportGroupLosses(to engine.Sink, s *core.Shard) {
	lost := to.Counter("tapedeck_consumer_group_lost_total",
		"Messages that retention deleted before they were committed.", "group")
	recent := to.Gauge("tapedeck_consumer_group_recent_loss", "1 for an hour after a message was lost.", "group")
	s.GroupLosses(func(group string, losses call.LostMessages) {
		lost(float64(losses.Count), group)
		recent(engine.One(diagnosis.IsRecentLoss(losses)), group)
	})
}
