package diagnosis

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// This file compares the rates of acks and publishes.

const (
	// BehindAfter is the age of the oldest unacknowledged message from which a partition is behind.
	BehindAfter = 30 * time.Second
	// minGrowth is how many messages a backlog must gain in one window before its growth is an alarm.
	minGrowth = 10
	// maxCatchUp bounds an estimate, which would otherwise overflow.
	maxCatchUp = 365 * 24 * time.Hour
)

// Flow is what has happened during one window in the partitions that are behind.
type Flow struct {
	Window           time.Duration
	Acked, Published uint64
	Backlog          uint64
}

// IsGrowing reports whether the backlog has grown by more than chance.
func (f Flow) IsGrowing() bool { return f.Published >= f.Acked+minGrowth }

// Rates returns the rates of a flow whose Window is not 0.
func (f Flow) Rates() *Rates {
	seconds := f.Window.Seconds()
	r := &Rates{Acks: float64(f.Acked) / seconds, Publishes: float64(f.Published) / seconds}
	if f.Acked > f.Published {
		left := min(float64(f.Backlog)/(r.Acks-r.Publishes), maxCatchUp.Seconds())
		r.CatchUpIn = max(time.Second, time.Duration(left*float64(time.Second)))
	}
	return r
}

// Describe returns the rates and the outlook as a clause. verb is what consumers do, such as "acked".
func (r *Rates) Describe(verb string) string {
	text := fmt.Sprintf("%s messages/s are %s and %s published", formatRate(r.Acks), verb, formatRate(r.Publishes))
	if r.CatchUpIn == 0 {
		return text + ", so it does not catch up"
	}
	return text + ", so it catches up in " + FormatDuration(r.CatchUpIn)
}

// behind finds a backlog of old messages, and whether it grows.
func (s *subject) behind() *Diagnosis {
	age := func(p *call.SubscriptionPartition) time.Duration {
		if s.isDeferred(p) {
			return 0
		}
		return s.age(p)
	}
	oldest, count := s.worst(BehindAfter, age)
	if count == 0 || s.isUnattended() || s.isWaitingToPush() {
		return nil
	}
	// steady leaves out the partitions that one message holds up, until that message is an alarm by itself.
	all, steady := Flow{Window: s.health.Window}, Flow{Window: s.health.Window}
	var undelivered, returned uint64
	for i := range s.Partitions {
		p := &s.Partitions[i]
		if !p.PublishedKnown || s.isDeferred(p) {
			continue
		}
		all.add(p)
		returned += p.Health.Returned
		if !s.isHeldUp(p) {
			steady.add(p)
		}
		undelivered += backlogOf(p) - min(backlogOf(p), p.Leased)
	}

	d := &Diagnosis{Cause: Behind, Duration: age(oldest)}
	extent := fmt.Sprintf("%s and %s behind", FormatMessages(s.backlog), FormatDuration(d.Duration))
	if all.Backlog == 0 {
		d.Summary = "The subscription is " + extent + "; its rates are still being measured."
		return d
	}
	d.Rates = all.Rates()
	// Long jobs complete too rarely to show their rate in one window.
	isChronic := d.Duration >= 2*max(s.hungAfter, AlarmAfter) && undelivered >= minGrowth && all.Published > all.Acked
	if !steady.IsGrowing() && !isChronic {
		d.Summary = "The subscription is " + extent + ": " + d.Rates.Describe("acked") + "."
		return d
	}
	d.Cause, d.Alarm = TooSlow, true
	d.Summary = "The consumers are too slow, " + extent + ": " + d.Rates.Describe("acked") + "."
	d.Advice = s.speedAdvice(count)
	if returned > all.Acked {
		d.Summary = fmt.Sprintf("Retries slow the subscription, which is %s: %d deliveries failed in the last %s, while %s.",
			extent, returned, FormatDuration(all.Window), d.Rates.Describe("acked"))
		d.Advice = "Find out why messages fail or pass the ack deadline. More consumers may not help."
	}
	return d
}

func (f *Flow) add(p *call.SubscriptionPartition) {
	f.Acked += p.Health.Completed
	published := p.Published
	if p.Health.Deferred {
		published = min(published, p.Health.Completed+undeferred(p))
	}
	f.Published += published
	f.Backlog += backlogOf(p)
}

// isDeferred reports whether a partition is behind only because its consumer has asked for delays.
func (s *subject) isDeferred(p *call.SubscriptionPartition) bool {
	return p.Health.Deferred && (!s.isShared() || undeferred(p) < minGrowth)
}

func undeferred(p *call.SubscriptionPartition) uint64 {
	return backlogOf(p) - min(backlogOf(p), p.Health.Waiting)
}

// isHeldUp reports whether one long job or retried message explains a partition's age.
func (s *subject) isHeldUp(p *call.SubscriptionPartition) bool {
	longest := max(p.Health.Running.For, p.Health.Failed.For)
	return p.Health.Unblocked || longest >= BehindAfter || (longest >= s.noticeAfter && p.Health.Completed == 0)
}

func (s *subject) speedAdvice(partitionsBehind int) string {
	switch {
	case s.isPush():
		return "Speed up the endpoint, or raise --push-concurrency."
	case s.isShared():
		return "Add consumers, or speed up the handler."
	case partitionsBehind == 1 && len(s.Partitions) > 1:
		return "Only one partition is behind: speed up the handler, or spread the keys more evenly."
	case len(s.Description.Members) >= len(s.Partitions):
		return "Each partition has its own consumer already: add partitions, or speed up the handler."
	}
	return "Add consumers, or speed up the handler."
}
