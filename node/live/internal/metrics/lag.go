package metrics

import (
	"context"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// lagPatience is how long a scrape waits for partitions' leaders: what one without a
// leader would say is left out.
const lagPatience = 2 * time.Second

// collectLags reports the subscriptions that are coordinated here.
func (m *Metrics) collectLags(to engine.Sink) {
	ctx, cancel := context.WithTimeout(context.Background(), lagPatience)
	defer cancel()
	subscriptions, ok := m.coordinated(ctx)
	if !ok {
		return
	}
	describe := func(ctx context.Context, ref string) *call.GetSubscriptionResult {
		r, _ := m.sources.Engine.Submit(ctx, &call.GetSubscription{Subscription: ref}, 0)
		described, _ := r.(*call.GetSubscriptionResult)
		return described
	}
	omitted := 0.0
	for i, d := range m.descriptions.refresh(ctx, subscriptions, describe) {
		if d.result == nil {
			omitted++
			reportCause(to, subscriptions[i].ref, diagnosis.Diagnosis{})
			continue
		}
		if subscriptions[i].isDetailed {
			reportLags(to, d.result, d.at)
		}
		m.tellLag(to, d.result, d.at)
		reportBacklogAndLosses(to, d.result)
		reportDiagnosis(to, d.result, m.sources.PushBlockedBy(&d.result.Subscription))
	}
	to.Gauge("tapedeck_subscriptions_omitted", "Subscriptions that scrapes have not been able to diagnose.")(omitted)
}

// coordinated lists the subscriptions whose coordinator leads here. Those of the first maxCursors partitions are
// detailed.
func (m *Metrics) coordinated(ctx context.Context) ([]scraped, bool) {
	var list []scraped
	if !m.sources.Engine.Inspect(ctx, func(s *core.Shard) {
		catalog := s.Catalog()
		if catalog == nil {
			return
		}
		partitions := 0
		// A coordinator has no state for a subscription that nobody has used yet, although its backlog grows.
		for _, sub := range catalog.Subscriptions() {
			coordinator := s.Replica(sub.Coordinator)
			topic, exists := catalog.TopicByID(sub.Topic)
			if coordinator == nil || !coordinator.Leading() || !exists {
				continue
			}
			isDetailed := partitions+len(topic.Partitions) <= maxCursors
			if isDetailed {
				partitions += len(topic.Partitions)
			}
			list = append(list, scraped{id: sub.ID, ref: sub.Ref(), isDetailed: isDetailed})
		}
	}) {
		return nil, false
	}
	return list, true
}

func reportLags(to engine.Sink, r *call.GetSubscriptionResult, now time.Time) {
	lag := to.Gauge("tapedeck_subscription_lag", "Messages between the cursor and the high watermark.", perPartition...)
	oldest := to.Gauge("tapedeck_subscription_oldest_unacked_seconds",
		"Age of the oldest unacknowledged message, or 0 if there is none.", perPartition...)
	returned := to.Counter("tapedeck_subscription_redeliveries_total",
		"Deliveries ended by a nack, the ack deadline or session expiry.", perPartition...)
	ref, topic := r.Subscription.Ref(), r.Subscription.TopicName
	for _, p := range r.Partitions {
		labels := []string{ref, topic, fmt.Sprint(p.Partition)}
		returned(float64(p.Returned), labels...)
		if p.Err != nil {
			continue
		}
		age := time.Duration(0)
		if p.OldestTime != 0 {
			age = max(0, now.Sub(time.Unix(0, int64(p.OldestTime))))
		}
		lag(float64(p.Lag), labels...)
		oldest(age.Seconds(), labels...)
	}
}

func (m *Metrics) tellLag(to engine.Sink, r *call.GetSubscriptionResult, now time.Time) {
	ref, topic, stalled := r.Subscription.Ref(), r.Subscription.TopicName, 0.0
	for _, d := range diagnosis.OfMembers(r) {
		stalled += engine.One(d.StalledFor() > 0)
	}
	to.Gauge("tapedeck_subscription_stalled_members",
		"Live members whose diagnosis says that their work has stopped.", "subscription")(stalled, ref)
	if settings, ok := m.monitor.Last().Catalog.TopicSettings(&r.Subscription); ok {
		used := to.Gauge("tapedeck_subscription_retention_used_ratio",
			"Share of the retention time or size that the backlog has reached, in the worst partition.", "subscription", "topic")
		used(engine.RetentionUsed(settings, r.Partitions, now), ref, topic)
	}
}
