package diagnosis

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// This file decides whether a message has waited too long, for subscriptions and groups alike.

// queue is the work in one partition. Each duration is 0 if it does not apply.
type queue struct {
	waited     time.Duration // by the oldest message that could be handled now
	stoppedFor time.Duration // since the partition has advanced
	absentFor  time.Duration // since a consumer has asked for messages
	runningFor time.Duration // by the oldest handler
	failingFor time.Duration // by a message that holds up others, or harms its consumers
	retriedFor time.Duration // by a message whose retries have no end

	awaitsTurn  bool // its consumer advances in other partitions
	isBusy      bool // its consumer has a job, which a deploy may have started again
	givesBack   bool // its consumer returns the messages
	isAnonymous bool // its consumer shows only when it commits
}

// symptom is the way in which a queue is overdue, in ascending urgency.
type symptom uint8

const (
	onTime symptom = iota
	standsStill
	unattended
	hangs
	keepsFailing
)

// limits are the times that a subscription can set.
type limits struct{ stuckAfter, maxWait time.Duration }

func (l limits) alarmAfter() time.Duration { return min(call.AlarmAfter, l.stuckAfter) }

// overdue returns a queue's symptom, and how long that has lasted.
func (l limits) overdue(q queue) (symptom, time.Duration) {
	longest := max(call.MaxExcuse, 2*l.stuckAfter)
	found, lasted, allowed := standsStill, min(q.waited, q.stoppedFor), l.stuckAfter
	switch {
	case q.failingFor >= l.alarmAfter():
		return keepsFailing, q.failingFor
	case q.runningFor >= l.stuckAfter:
		return hangs, q.runningFor
	case q.absentFor >= l.alarmAfter():
		found, lasted = unattended, min(q.waited, q.absentFor)
		if !q.isAnonymous {
			allowed = l.alarmAfter()
		}
	case q.retriedFor >= longest:
		return standsStill, q.retriedFor
	case q.givesBack:
		l.maxWait = 0 // the declared time excuses only a consumer that is absent or slow
	case q.awaitsTurn:
		allowed = longest
	case q.isBusy:
		allowed = 2 * l.stuckAfter
	}
	if lasted < max(allowed, l.maxWait) {
		return onTime, 0
	}
	return found, lasted
}

// finding is an overdue partition.
type finding[P any] struct {
	partition P
	symptom   symptom
	lasted    time.Duration
	count     int // of the partitions with this symptom
}

// add keeps the most urgent finding.
func (f *finding[P]) add(l limits, partition P, q queue) {
	found, lasted := l.overdue(q)
	if found > f.symptom {
		f.count = 0
	}
	if found >= f.symptom {
		f.count++
	}
	if cmp.Or(cmp.Compare(found, f.symptom), cmp.Compare(lasted, f.lasted)) > 0 {
		f.partition, f.symptom, f.lasted = partition, found, lasted
	}
}
