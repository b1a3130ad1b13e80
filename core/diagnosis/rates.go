package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// This file judges whether the backlog gets older, by the rates of acks and publishes.

const (
	// BehindAfter is the age of the oldest unacknowledged message from which a partition is behind.
	BehindAfter = 30 * time.Second
	// usualWait is how long a message may wait for a handler although the consumers keep up.
	usualWait = 15 * time.Second
	// maxCatchUp bounds an estimate, which would otherwise overflow.
	maxCatchUp = 365 * 24 * time.Hour
)

// flow is what has happened during one window in the partitions that are behind.
type flow struct {
	Window           time.Duration
	Acked, Published uint64
	Backlog          uint64
	// LongGrowth is that of the backlog during the long window, in the partitions that were behind throughout.
	LongGrowth float64
}

// IsGrowing reports whether the backlog has grown by more than chance, and still grows.
func (f flow) IsGrowing() bool {
	return f.Published > f.Acked && max(float64(f.Published-f.Acked), f.LongGrowth) >= minMessages
}

// growth returns how many more messages were published than handled.
func growth(handled call.Advance, published uint64, per time.Duration) float64 {
	return float64(published)*handled.Window.Seconds()/per.Seconds() - float64(handled.Count)
}

// Rates returns the rates of a flow whose Window is not 0.
func (f flow) Rates() *Rates {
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
	return text + ", so it catches up in " + formatDuration(r.CatchUpIn)
}

// backlogTrend describes the partitions that are behind.
type backlogTrend struct {
	partitions int
	age        time.Duration
	// steady leaves out the partitions that one message holds up, until that message is an alarm by itself.
	all, steady           flow
	undelivered, returned uint64
	queue                 standingQueue
}

// isBad reports whether the backlog grows. Without a trend, any deficit counts from the age chronicAfter on.
func (t backlogTrend) isBad(chronicAfter time.Duration) bool {
	if t.steady.IsGrowing() {
		return true
	}
	// Long jobs complete too rarely to show their rate in one window, and a small deficit does not show in it.
	if t.queue.flow.Window > 0 {
		return t.queue.isGrowing()
	}
	return t.age >= chronicAfter && t.undelivered >= minMessages && t.all.Published > t.all.Acked
}

func (t backlogTrend) describe(backlog string) string {
	return fmt.Sprintf("%s and %s behind", backlog, formatDuration(t.age))
}

func (s *subject) trend() backlogTrend {
	age := func(p *call.SubscriptionPartition) time.Duration {
		if s.isDeferred(p) || !s.isQueued(p) {
			return 0
		}
		return s.age(p)
	}
	oldest, count := s.worst(BehindAfter, age)
	if count == 0 || s.isUnattended() || s.isWaitingToPush() {
		return backlogTrend{}
	}
	empty := flow{Window: s.health.Window}
	t := backlogTrend{partitions: count, age: age(oldest), all: empty, steady: empty}
	for i := range s.Partitions {
		p := &s.Partitions[i]
		if !p.PublishedKnown || s.isDeferred(p) {
			continue
		}
		t.all.add(p, s.age(p))
		t.returned += p.Health.Returned
		if s.isQueued(p) && !s.isHeldUp(p) {
			t.steady.add(p, s.age(p))
		}
		if p.TrendPublishes.Window > 0 {
			t.queue.add(p, s.health.Window, s.countQueued(p))
		}
		t.undelivered += backlogOf(p) - min(backlogOf(p), p.Leased)
	}
	if !t.steady.IsGrowing() && t.queue.isGrowing() {
		t.all = t.queue.flow // the short window may show the opposite
		t.returned = 0
	}
	return t
}

// waitOf returns how long a partition's oldest message has waited for a handler.
func (s *subject) waitOf(p *call.SubscriptionPartition) time.Duration {
	return s.age(p) - min(p.Progress.JobTime, s.stuckAfter)
}

// isQueued reports whether a partition's age is more than the time of its jobs. Otherwise its backlog is only the jobs
// that are running, whose number follows the traffic.
func (s *subject) isQueued(p *call.SubscriptionPartition) bool { return s.waitOf(p) >= usualWait }

// isOverdue reports whether a message has waited for longer than the subscription declares that it may.
func (s *subject) isOverdue() bool {
	_, count := s.worst(s.settings.MaxBacklogWait, s.age)
	return s.settings.MaxBacklogWait > 0 && count > 0
}

// fallingBehind goes by the declared time if there is one, and otherwise by the backlog's growth.
func (s *subject) fallingBehind() *Diagnosis {
	if s.settings.MaxBacklogWait > 0 {
		return s.overdue()
	}
	t := s.trend()
	if !t.isBad(2 * max(s.stuckAfter, alarmAfter)) {
		return nil
	}
	d := cmp.Or(s.limited(), s.tooSlow(t))
	// A handler that hangs looks like a slow consumer until stuck_after has passed.
	if long := s.running(); long != nil && long.Duration >= BehindAfter {
		d.Advice = long.Summary + " " + unlessItHangs + d.Advice
	}
	return d
}

// unlessItHangs follows a sentence about one consumer, and precedes the advice for a slow one.
const unlessItHangs = "If its log shows that it hangs, restart that consumer. Otherwise: "

func (s *subject) overdue() *Diagnosis {
	if !s.isOverdue() {
		return nil
	}
	oldest, _ := s.worst(0, s.age)
	d := &Diagnosis{Cause: Behind, Advice: s.speedAdvice(len(s.Partitions))}
	if cause := cmp.Or(s.noConsumer(), s.retrying(), s.running(), s.delayed(), s.limited(), s.behind()); cause != nil {
		cause.Advice = cmp.Or(cause.Advice, "Speed up the consumers, or raise --max-backlog-wait.")
		d = cause
	}
	d.Duration = s.age(oldest)
	d.Summary = strings.TrimSpace(fmt.Sprintf("A message has waited for %s, and the limit is %s. %s",
		formatDuration(d.Duration), formatDuration(s.settings.MaxBacklogWait), d.Summary))
	return d
}

func (s *subject) tooSlow(t backlogTrend) *Diagnosis {
	backlog := s.formatBacklog(s.backlog)
	d := &Diagnosis{Cause: TooSlow, Duration: t.age, Rates: t.all.Rates(), Advice: s.speedAdvice(t.partitions)}
	d.Summary = "The consumers are too slow, " + t.describe(backlog) + ": " + d.Rates.Describe("acked") + "."
	if t.returned > t.all.Acked {
		d.Summary = fmt.Sprintf("Retries slow the subscription, which is %s: %d deliveries failed in the last %s, while %s.",
			t.describe(backlog), t.returned, formatDuration(t.all.Window), d.Rates.Describe("acked"))
		d.Advice = "Find out why messages fail or pass the ack deadline. More consumers may not help."
	}
	return d
}

// behind remarks on a backlog of old messages.
func (s *subject) behind() *Diagnosis {
	t := s.trend()
	if t.partitions == 0 {
		return nil
	}
	backlog := s.formatBacklog(s.backlog)
	d := &Diagnosis{Cause: Behind, Duration: t.age, Summary: "The subscription is " + t.describe(backlog)}
	if t.all.Backlog == 0 {
		d.Summary += "; its rates are still being measured."
		return d
	}
	d.Rates = t.all.Rates()
	d.Summary += ": " + d.Rates.Describe("acked") + "."
	return d
}

func (f *flow) add(p *call.SubscriptionPartition, age time.Duration) {
	f.Acked += p.Health.Completed
	published := p.Published
	if p.Health.Deferred {
		published = min(published, p.Health.Completed+undeferred(p))
	}
	f.Published += published
	f.Backlog += backlogOf(p)
	if age >= p.Progress.Long.Window {
		f.LongGrowth += growth(p.Progress.Long, published, f.Window)
	}
}

// isDeferred reports whether a partition is behind only because its consumer has asked for delays.
func (s *subject) isDeferred(p *call.SubscriptionPartition) bool {
	return p.Health.Deferred && (!s.isShared() || undeferred(p) < minMessages)
}

func undeferred(p *call.SubscriptionPartition) uint64 {
	return backlogOf(p) - min(backlogOf(p), p.Health.Waiting)
}

// isHeldUp reports whether one long job or retried message explains a partition's age.
func (s *subject) isHeldUp(p *call.SubscriptionPartition) bool {
	longest := max(p.Health.Running.For, p.Health.Failed.For)
	return p.Health.Unblocked || longest >= BehindAfter || (longest >= s.noticeAfter && p.Health.Completed == 0)
}

// beforeAddingPartitions goes with every suggestion to add partitions. It concerns all groups that read the topic.
const beforeAddingPartitions = "Before you add partitions, run all Kafka consumers of the topic with " +
	"auto.offset.reset=earliest, or they skip the first records of the new ones. Keys also move, so a key's new " +
	"messages may be consumed before its older ones."

const allPartitionsBusy = "Each partition has its own consumer already: speed up the handler, or add partitions and " +
	"consumers. " + beforeAddingPartitions

func (s *subject) hasIdleMember() bool {
	return slices.ContainsFunc(s.Description.Members, func(m call.MemberState) bool { return m.Leased == 0 })
}

func (s *subject) speedAdvice(partitionsBehind int) string {
	switch {
	case s.isPush():
		return "Speed up the endpoint, or raise --push-concurrency."
	case s.settings.KeyOrdered && s.hasIdleMember():
		return "Some consumers are idle, so more will not help: speed up the handler, or spread the keys more evenly."
	case s.settings.KeyOrdered:
		return "Speed up the handler. More consumers help only if the backlog has many keys."
	case s.isShared():
		return "Add consumers, or speed up the handler."
	case len(s.Description.Members) > len(s.Partitions):
		return "Some consumers are idle, because ordered mode gives each partition to only one. If order does not " +
			"matter, use a subscription with --mode shared. Otherwise, speed up the handler, or add partitions. " +
			beforeAddingPartitions
	case partitionsBehind == 1 && len(s.Partitions) > 1:
		return "Only one partition is behind: speed up the handler, or spread the keys more evenly."
	case len(s.Description.Members) == len(s.Partitions):
		return allPartitionsBusy
	}
	return "Add consumers, or speed up the handler."
}
