package diagnosis

import (
	"iter"
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file measures the backlog of a consumer group. It takes each consumer's partitions together, because a client
// may work through one partition's prefetched records for minutes before it turns to the next.

// consumer is a member, or all the consumers that assign their own partitions.
type consumer struct {
	quietFor time.Duration // the time since its last commit
	oldest   time.Duration // the age of its oldest waiting message
	window   time.Duration // the longest of its partitions
	// unmeasuredAgo is the time since its last commit in a partition that has no window yet.
	unmeasuredAgo time.Duration
	isBehind      bool
}

// hasRates reports whether the windows show all of a consumer's work, and no idle time before the backlog. One that
// commits once for each poll takes all that has arrived, so its next backlog begins a moment after its window.
func (c consumer) hasRates() bool {
	return c.window <= c.ageAtCommit()+call.NoticeAfter && c.unmeasuredAgo >= c.quietFor+c.window
}

// ageAtCommit leaves out the time since the last commit, which depends on how often a consumer commits.
func (c consumer) ageAtCommit() time.Duration { return c.oldest - c.quietFor }

// wasBehindAtCommit reports whether a partition had old messages left at its last commit.
func (g group) wasBehindAtCommit(p *call.GroupPartition) bool {
	return g.age(p)-p.Progress.UnchangedFor >= call.RateWindow
}

// partitionsBehind yields the partitions of the consumers that were behind in one of them when they committed it.
func (g group) partitionsBehind(yield func(*call.GroupPartition, consumer) bool) {
	var read []*call.GroupPartition
	consumers := map[string]consumer{}
	for i := range g.Partitions {
		p := &g.Partitions[i]
		if p.Offset < 0 || p.Located == nil || g.isAbandoned(p) {
			continue
		}
		read = append(read, p)
		c, isKnown := consumers[p.Member]
		if !isKnown {
			c = consumer{quietFor: math.MaxInt64, unmeasuredAgo: math.MaxInt64}
		}
		if p.Progress.Window == 0 {
			c.unmeasuredAgo = min(c.unmeasuredAgo, p.Progress.UnchangedFor)
		}
		c.quietFor = min(c.quietFor, p.Progress.UnchangedFor)
		c.window = max(c.window, p.Progress.Window)
		c.oldest = max(c.oldest, g.age(p))
		c.isBehind = c.isBehind || g.wasBehindAtCommit(p)
		consumers[p.Member] = c
	}
	for _, p := range read {
		if c := consumers[p.Member]; c.isBehind && !yield(p, c) {
			return
		}
	}
}

// Period is the time in which the recent publishes are counted.
type Period struct {
	End    model.Wall
	Recent time.Duration
}

// PublishPeriods yields the partitions whose publishes OfGroup needs. It reads only partitions with an offset.
func PublishPeriods(d *call.GroupDescription) iter.Seq2[*call.GroupPartition, Period] {
	return func(yield func(*call.GroupPartition, Period) bool) {
		for p, c := range (group{d}).partitionsBehind {
			period := Period{d.Health.Now - model.Wall(c.quietFor), call.PublishWindow(call.RateWindow, c.ageAtCommit())}
			if p.Progress.Window > 0 && c.hasRates() && !yield(p, period) {
				return
			}
		}
	}
}

func (g group) flow() (f flow) {
	for p, c := range g.partitionsBehind {
		f.partitions++
		f.age = max(f.age, c.oldest)
		f.queuedFor = max(f.queuedFor, c.ageAtCommit())
		// The counts leave out the offsets that a recovery has skipped.
		committed := func(window time.Duration, count uint64) call.Advance {
			return call.Advance{Window: window, Count: p.Gaps.Count(p.LagStart()-model.Offset(count), p.LagStart())}
		}
		short, long := committed(p.Progress.Window, p.Progress.Advanced), p.Progress.Long
		f.addRates(Waiting(p), short, p.Backlog.RecentPublishes, committed(long.Window, long.Count),
			p.Backlog.TrendPublishes)
	}
	return f
}
