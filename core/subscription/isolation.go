package subscription

import (
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A crash fails every message that a member holds. So that good messages are not dead-lettered with the one that
// caused it, a message can be isolated for its last attempt. isolationOf is the rule. In shared mode, the backlog lists
// the isolated messages that are ready, and a lease entry gives each to a pull of its own. No other pull takes them.

// maxSharedCrashes is the number of attempts after which a crash isolates a message that has many more. Good messages
// would otherwise be interrupted until their last one.
const maxSharedCrashes = 4

// isolation is how far a message is kept from others. Each level includes the ones before it.
type isolation uint8

const (
	notIsolated isolation = iota
	alone                 // it is the only message of its pull
	suspect               // its member holds no other message until it has settled this one
)

// isolationOf returns what the next delivery of a message needs. f may be nil.
func (p notedPartition) isolationOf(f *state.Failure, t *terms) isolation {
	if f == nil {
		return notIsolated
	}
	keepsCrashing := f.Cause() == state.CauseMemberLost && f.Attempts() >= maxSharedCrashes && f.Attempts() < t.attempts
	if !t.isLastAttempt(f) && !keepsCrashing {
		return notIsolated
	}
	// A nack starts a delay, but a share consumer's leases end with one even if nobody has nacked them.
	wasLost := f.Cause() == state.CauseTimedOut || f.Cause() == state.CauseMemberLost
	if p.delayEnd(f.Offset()) == 0 || (t.shareGroup && wasLost) {
		return suspect
	}
	// This is what Kafka does. With key order, the pull could get nothing while the message waits for its key.
	if t.shareGroup && !t.keyed {
		return alone
	}
	return notIsolated
}

// addIsolated lists a message that is ready, if it is isolated.
func (b *backlog) addIsolated(at state.Place, level isolation) {
	if level != notIsolated {
		b.isolated[at] = level
	}
	if level == suspect {
		b.suspects++
	}
}

// isolates reports whether a member of a shared subscription must finish its messages
// before it gets more: it holds a suspect, or a suspect needs a member without leases.
func (b *backlog) isolates(session uint64) bool {
	mb := b.member(session)
	return mb.holdsSuspect || (mb.leased > 0 && b.suspects > 0)
}

// assignIsolated reduces a pull to one isolated message that it has read and no earlier pull of the entry takes.
// It returns that message's isolation, or notIsolated if the pull is unchanged. An idle member holds nothing.
func (l *leasePlan) assignIsolated(p *state.LeasePull, isIdle bool) isolation {
	if len(l.assigned) == len(l.backlog.isolated) {
		return notIsolated
	}
	var chosen state.LeaseSpan
	level := notIsolated
	for _, span := range p.Spans {
		part := l.noted(span.Partition)
		// The message at the cursor goes before a suspect, which stops all other deliveries to the member. At the
		// limit of acked ranges, it may be the only one whose ack is accepted.
		mayTakeSuspect := isIdle && !l.eligible(part, part.Cursor())
		for i := part.FailedAt(span.From); i < len(part.Failed()) && part.Failed()[i].Offset() < span.To; i++ {
			at := state.Place{Partition: span.Partition, Offset: part.Failed()[i].Offset()}
			needs := l.backlog.isolated[at]
			// Suspects are preferred, because busy members get nothing while one waits.
			if needs > level && !l.assigned[at] && (needs != suspect || mayTakeSuspect) {
				chosen = span.Slice(at.Offset, at.Offset+1)
				level = needs
			}
		}
	}
	if level != notIsolated {
		l.assigned[state.Place{Partition: chosen.Partition, Offset: chosen.From}] = true
		p.Spans = []state.LeaseSpan{chosen}
	}
	return level
}
