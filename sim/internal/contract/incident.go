package contract

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// An incident is a subscription with live traffic and consumers whose handlers misbehave. Unlike other contracts, it
// has concurrent clients. It reads the diagnosis every second, and fails on any alarm that its script has not allowed.
// incident_scripts.go has the scripts.

const (
	stepInterval = 20 * time.Millisecond
	// incidentStuckAfter replaces the diagnosis's longer times, except that of its rates.
	incidentStuckAfter = 15 * time.Second
	// failoverTime bounds the effects of a failover: an election, and a lease or a session that ends after it.
	failoverTime = 12 * time.Second
	// outcomeMemory is how long a diagnosis mentions many failures after the last one.
	outcomeMemory = 41 * time.Second
	forever       = time.Hour
)

// behavior is what one call of a handler does.
type behavior struct {
	takes time.Duration // forever: until the handler is replaced
	err   string
	delay time.Duration // of the nack
}

type incident struct {
	*cluster
	settings   settings
	partitions int
	keys       int
	stopped    bool

	handler func(call.PartitionOffset) behavior
	rate    int // messages per second

	keyOf      map[call.PartitionOffset]int
	published  []model.Offset // by partition
	publishing int
	starts     []time.Duration // of all handler calls
	calls      map[call.PartitionOffset]int
	handled    map[call.PartitionOffset]bool
	overtaken  map[call.PartitionOffset]bool // a later message of its key has succeeded first
	discarded  map[call.PartitionOffset]bool

	allowed         []diagnosis.Cause // alarms
	failoverAt      time.Duration     // of the latest one; 0: none
	wasAckThrottled bool
	hasDetached     bool // the consumers do not report their handlers
}

func succeedQuickly(call.PartitionOffset) behavior { return behavior{} }

// newIncident creates the subscription. With MaxAttempts, it has a dead-letter topic.
func (c *cluster) newIncident(partitions, keys int, s settings) *incident {
	c.start(uint32(partitions))
	if s.MaxAttempts > 0 {
		c.admin(&call.CreateTopic{Name: "dead", Partitions: 1})
		s.DeadLetterTopic = "dead"
	}
	s.StuckAfter, s.AckDeadline, s.SessionTimeout = incidentStuckAfter, 6*time.Second, 6*time.Second
	c.subscribeExactly("s", s)
	c.settle()
	in := &incident{cluster: c, settings: s, partitions: partitions, keys: keys, handler: succeedQuickly,
		keyOf: map[call.PartitionOffset]int{}, published: make([]model.Offset, partitions),
		calls: map[call.PartitionOffset]int{}, handled: map[call.PartitionOffset]bool{},
		overtaken: map[call.PartitionOffset]bool{}, discarded: map[call.PartitionOffset]bool{}}
	in.every(time.Second, in.watchDiagnosis)
	in.every(time.Second, func() { in.publishNow(in.rate) })
	return in
}

// every repeats f until the incident has ended.
func (in *incident) every(interval time.Duration, f func()) {
	in.Loop.After(interval, func() {
		if !in.stopped {
			f()
			in.every(interval, f)
		}
	})
}

// publishNow starts to publish messages to one partition. If the outcome stays unknown, so do their keys.
func (in *incident) publishNow(n int) {
	if n == 0 {
		return
	}
	p := model.Partition(in.rand.IntN(in.partitions))
	keys := make([]int, n)
	messages := in.keyed(n, func(i int) string {
		keys[i] = in.rand.IntN(in.keys)
		return strconv.Itoa(keys[i])
	})
	in.publishing++
	in.Call(in.anyNode(), "publisher", publishTo(p, messages...), 5*time.Second,
		func(result call.ClientResult, err *model.Error) {
			in.publishing--
			if err != nil {
				return
			}
			for i, r := range result.(*call.PublishResult).Results {
				if r.Err == nil {
					in.keyOf[call.PartitionOffset{Partition: p, Offset: r.Offset}] = keys[i]
					in.published[p] = max(in.published[p], r.Offset+1)
				}
			}
		})
}

// orderOf names the messages that must not be handled at the same time.
func (in *incident) orderOf(d *session.Delivery) string {
	switch {
	case in.settings.Mode != model.ModeShared:
		return fmt.Sprint(d.Partition)
	case in.settings.KeyOrdered:
		return fmt.Sprint(d.Partition, "/", string(d.Message.Key))
	}
	return fmt.Sprint(d.Partition, "@", d.Offset)
}

func (in *incident) startJob(d session.Delivery) *job {
	j := &job{Delivery: d, started: in.Loop.Now}
	j.behavior = in.handler(j.at())
	in.starts = append(in.starts, in.Loop.Now)
	in.calls[j.at()]++
	return j
}

// hasEnded lets a hung call end as a failure once the handler would no longer hang.
func (in *incident) hasEnded(j *job) bool {
	if j.takes == forever && in.handler(j.at()).takes != forever {
		j.err = "canceled"
		return true
	}
	return in.Loop.Now >= j.started+j.takes
}

func (in *incident) succeeded(j *job) {
	in.handled[j.at()] = true
	key, known := in.keyOf[j.at()]
	for o := range j.Offset {
		earlier := call.PartitionOffset{Partition: j.Partition, Offset: o}
		earlierKey, earlierKnown := in.keyOf[earlier]
		sharesKey := in.settings.KeyOrdered && known && earlierKnown && key == earlierKey
		if !in.handled[earlier] && (in.settings.Mode != model.ModeShared || sharesKey) {
			in.overtaken[earlier] = true
		}
	}
}

func (in *incident) watchDiagnosis() {
	q := &call.GetSubscription{Subscription: sub}
	in.Call(in.anyNode(), "on-call", q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
		if err != nil || in.stopped {
			return
		}
		d := diagnosis.Of(result.(*call.GetSubscriptionResult))
		lacksLeader := d.Cause == diagnosis.Blocked && in.isFailingOver()
		// Some nodes allow only a few acked ranges. The guide's table of causes calls that "limit".
		isAtRangeLimit := d.Cause == diagnosis.Limit && in.wasAckThrottled
		if d.Alarm && !slices.Contains(in.allowed, d.Cause) && !lacksLeader && !isAtRangeLimit {
			in.Violate(in.name, "false alarm %v in %s: %s", d.Cause, in.describe(), d.Summary)
		}
	})
}

func (in *incident) describe() string {
	s := &in.settings
	return fmt.Sprintf("mode %d (key order %v, %d attempts, breaker %v, %d partitions, %d keys)", s.Mode, s.KeyOrdered,
		s.MaxAttempts, s.CircuitBreaker, in.partitions, in.keys)
}

func (in *incident) isFailingOver() bool {
	return in.failoverAt != 0 && in.Loop.Now < in.failoverAt+failoverTime
}

// maybeFailOver restarts the coordinator's leader in half of the runs, and returns the time that this may cost.
func (in *incident) maybeFailOver() time.Duration {
	if in.coin() {
		return 0
	}
	leader := in.LeaderOf(in.subscription().Subscription.Coordinator)
	if leader == nil {
		return 0
	}
	in.failoverAt = in.Loop.Now
	leader.Crash(in.DrawUnsynced(in.rand))
	in.wait(in.rand.Between(0, 2*time.Second))
	in.startNodes()
	return failoverTime
}

func (in *incident) diagnose() diagnosis.Diagnosis { return diagnosis.Of(in.subscription()) }

// within waits for a condition, which it tests every half second.
func (in *incident) within(limit time.Duration, what string, holds func() bool) {
	for end := in.Loop.Now + limit; !holds(); in.wait(time.Second / 2) {
		if in.Loop.Now > end {
			in.require(false, "not within %v in %s: %s; the diagnosis is: %s", limit, in.describe(), what,
				in.diagnose().Summary)
		}
	}
}

// awaitAlarm requires an alarm with a cause in time.
func (in *incident) awaitAlarm(cause diagnosis.Cause, limit time.Duration) (d diagnosis.Diagnosis) {
	in.within(limit, fmt.Sprint("the alarm ", cause), func() bool {
		d = in.diagnose()
		return d.Alarm && d.Cause == cause
	})
	return d
}

func (in *incident) skip(at call.PartitionOffset) {
	q := &call.SkipMessage{Subscription: sub, PartitionOffset: at}
	if in.settings.MaxAttempts == 0 {
		in.refused(model.FailedPrecondition, q)
		q.Discard = true
		in.discarded[at] = true
	}
	in.must(q)
}

// deadLetters returns the cause of each dead letter, by its origin.
func (in *incident) deadLetters() map[call.PartitionOffset]string {
	causes := map[call.PartitionOffset]string{}
	if in.settings.MaxAttempts == 0 {
		return causes
	}
	for _, m := range in.read("dead") {
		origin, cause := originOf(m)
		causes[origin] = cause
	}
	return causes
}

// end stops publishing, and requires that the subscription drains without an operator, loses nothing, keeps its
// order, and reports no alarm. It returns the dead letters.
func (in *incident) end(limit time.Duration) map[call.PartitionOffset]string {
	in.rate = 0
	in.within(limit, "the subscription drains", func() bool {
		hasLag := func(p call.SubscriptionPartition) bool { return p.Err != nil || p.Lag > 0 }
		return in.publishing == 0 && !slices.ContainsFunc(in.subscription().Partitions, hasLag)
	})
	in.within(outcomeMemory, "the diagnosis is ok", func() bool { return in.diagnose().Cause == diagnosis.OK })
	dead := in.deadLetters()
	for p, end := range in.published {
		for o := range end {
			at := call.PartitionOffset{Partition: model.Partition(p), Offset: o}
			isGivenUp := dead[at] != "" || in.discarded[at]
			in.require(in.handled[at] || isGivenUp, "message %v was lost in %s", at, in.describe())
			in.require(!in.overtaken[at] || isGivenUp, "message %v was overtaken in %s", at, in.describe())
		}
	}
	in.stopped = true
	in.admin(&call.DeleteSubscription{Subscription: sub})
	return dead
}
