package diagnosis

import (
	"iter"
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file measures whether a consumer group's backlog grows. It judges each consumer's partitions together, because a
// client may work through one partition's prefetched records for minutes before it turns to the next.

// consumer is a member, or all the consumers that assign their own partitions.
type consumer struct {
	partitions []*call.GroupPartition // with an offset
	quietFor   time.Duration          // the time since its last commit
	oldest     time.Duration          // the age of its oldest waiting message
	isBehind   bool
}

// ageAtCommit returns the age of the oldest waiting message at the last commit.
func (c *consumer) ageAtCommit() time.Duration { return c.oldest - c.quietFor }

// wasBehindAtCommit reports whether a partition had old messages left at its last commit. Their age now would also
// count the time between two commits.
func (g group) wasBehindAtCommit(p *call.GroupPartition) bool {
	return g.age(p)-p.Progress.UnchangedFor >= BehindAfter
}

// consumersBehind returns the consumers that were behind in some partition when they committed it.
func (g group) consumersBehind() (behind []*consumer) {
	byMember := map[string]*consumer{}
	for i := range g.Partitions {
		p := &g.Partitions[i]
		if p.Offset < 0 || p.Located == nil || g.isAbandoned(p) {
			continue
		}
		c := byMember[p.Member]
		if c == nil {
			c = &consumer{quietFor: math.MaxInt64}
			byMember[p.Member] = c
		}
		c.partitions = append(c.partitions, p)
		c.quietFor = min(c.quietFor, p.Progress.UnchangedFor)
		c.oldest = max(c.oldest, g.age(p))
		if !c.isBehind && g.wasBehindAtCommit(p) {
			c.isBehind = true
			behind = append(behind, c)
		}
	}
	return behind
}

// Period is the time in which publishes are counted.
type Period struct {
	End    model.Wall
	Length time.Duration
}

// PublishPeriods yields the partitions whose publishes OfGroup needs. It reads only partitions with an offset.
func PublishPeriods(d *call.GroupDescription) iter.Seq2[*call.GroupPartition, Period] {
	return func(yield func(*call.GroupPartition, Period) bool) {
		for _, c := range (group{d}).consumersBehind() {
			for _, p := range c.partitions {
				period := Period{d.Health.Now - model.Wall(c.quietFor), call.PublishWindow(p.Progress.Window, c.ageAtCommit())}
				if p.Progress.Window > 0 && !yield(p, period) {
					return
				}
			}
		}
	}
}

func shortAdvance(p *call.GroupPartition) call.Advance {
	return call.Advance{Window: p.Progress.Window, Count: p.Progress.Advanced}
}

func longAdvance(p *call.GroupPartition) call.Advance { return p.Progress.Long }

// window returns the longest window of a consumer's partitions, or 0 if the windows do not show its rates.
func (c *consumer) window(of func(*call.GroupPartition) call.Advance) (longest time.Duration) {
	for _, p := range c.partitions {
		longest = max(longest, of(p).Window)
	}
	for _, p := range c.partitions {
		isMeasured := of(p).Window > 0 && p.Backlog.PublishedKnown
		if mayHaveWorkedThere := p.Progress.UnchangedFor < c.quietFor+longest; mayHaveWorkedThere && !isMeasured {
			return 0
		}
	}
	// A window that begins before the backlog would take the burst that made it for a steady rate.
	if longest > c.ageAtCommit() {
		return 0
	}
	return longest
}

// withoutGaps leaves out the offsets that a recovery has skipped.
func withoutGaps(p *call.GroupPartition, a call.Advance) call.Advance {
	a.Count = p.Gaps.Count(p.LagStart()-model.Offset(a.Count), p.LagStart())
	return a
}

// trend describes the consumers that are behind. Each partition's counts are scaled to the longest window.
func (g group) trend() (t backlogTrend) {
	var flow flow
	var commitRate, publishRate float64
	for _, c := range g.consumersBehind() {
		t.partitions += len(c.partitions)
		t.age = max(t.age, c.oldest)
		window, hasLongWindow := c.window(shortAdvance), c.window(longAdvance) > 0
		flow.Window = max(flow.Window, window)
		for _, p := range c.partitions {
			if window == 0 || !p.Backlog.PublishedKnown {
				continue
			}
			committed, published := withoutGaps(p, shortAdvance(p)), p.Backlog.Published
			// The varying traffic of a partition that keeps up is no growth, but what it has caught up counts.
			if keepsUp := g.age(p)-c.quietFor < BehindAfter; keepsUp && published >= committed.Count {
				continue
			}
			commitRate += float64(committed.Count) / committed.Window.Seconds()
			publishRate += float64(published) / committed.Window.Seconds()
			flow.Backlog += Waiting(p)
			if hasLongWindow {
				flow.LongGrowth += growth(withoutGaps(p, longAdvance(p)), published, committed.Window)
			}
		}
	}
	flow.Acked = uint64(math.Round(commitRate * flow.Window.Seconds()))
	flow.Published = uint64(math.Round(publishRate * flow.Window.Seconds()))
	t.all, t.steady, t.undelivered = flow, flow, flow.Backlog
	return t
}
