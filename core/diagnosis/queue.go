package diagnosis

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// This file finds a queue that grows too slowly for the rates in rates.go. It compares exact counts over the window of
// call.PartitionProgress.Trend, which may also contain a burst that the consumers are now working off.

// standingQueue sums the partitions that have a trend.
type standingQueue struct {
	flow   flow    // during the trend's window
	queued float64 // see countQueued

	// These cover the newer half of the backlog's age; see call.PublishWindow.
	recentPublishes uint64
	recentAcks      [3]float64 // estimates from the rates of three windows
}

func (q *standingQueue) add(p *call.SubscriptionPartition, window time.Duration, queued float64) {
	q.flow.Window = p.Progress.Trend.Window
	q.flow.Acked += p.Progress.Trend.Count
	q.flow.Published += p.TrendPublishes.Count
	q.flow.Backlog += backlogOf(p)
	q.queued += queued
	q.recentPublishes += p.RecentPublishes.Count

	// A short window may contain one ack more than its share.
	lessOne := func(n uint64) uint64 { return n - min(n, 1) }
	for i, acks := range [...]call.Advance{
		{Window: window, Count: lessOne(p.Health.Completed)},
		{Window: p.Progress.Long.Window, Count: lessOne(p.Progress.Long.Count)},
		p.Progress.Trend,
	} {
		q.recentAcks[i] += float64(acks.Count) * p.RecentPublishes.Window.Seconds() / acks.Window.Seconds()
	}
}

// isGrowing reports whether many messages have waited for long, and the backlog has grown and does not drain.
func (q *standingQueue) isGrowing() bool {
	hasGrown := 100*q.flow.Published > 101*q.flow.Acked
	// Steady traffic has published half of the backlog in half of its age.
	isBurst := 3*q.recentPublishes < min(q.flow.Backlog, q.flow.Published)
	// The consumers may have been idle in a window, so the highest rate is closest to what they can do.
	isDraining := float64(q.recentPublishes+1) < max(q.recentAcks[0], q.recentAcks[1], q.recentAcks[2])
	return q.queued >= minMessages && hasGrown && !isBurst && !isDraining
}

// countQueued estimates how many messages wait for a handler, in a partition in which that takes at least a minute.
func (s *subject) countQueued(p *call.SubscriptionPartition) float64 {
	wait := min(s.waitOf(p), s.age(p)-s.heldFor(p))
	if wait < call.TrendAfter {
		return 0
	}
	// A message that has come back makes the partition old, even if the others do not wait.
	if s.isShared() && (p.Health.Failed.Present || p.Health.Deferred) {
		return float64(undeferred(p) - min(undeferred(p), p.Leased))
	}
	return float64(backlogOf(p)) * wait.Seconds() / s.age(p).Seconds()
}
