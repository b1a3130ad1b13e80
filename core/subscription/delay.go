package subscription

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// nackTerms returns the subscription's terms with a nack's own delay as the backoff.
func (m *Machine) nackTerms(h group.Host, id model.SubscriptionID, nack *call.NackCursors) terms {
	t := m.terms(h, id)
	t.minBackoff, t.maxBackoff = cmp.Or(nack.Delay, t.minBackoff), cmp.Or(nack.Delay, t.maxBackoff)
	if nack.Unsent {
		t.maxBackoff = min(t.maxBackoff, call.MaxUnavailableDelay)
	}
	return t
}

// proposeNack proposes a nack, with its delay.
func (m *Machine) proposeNack(h group.Host, w *wait, c state.FailingCommand, nack *call.NackCursors) {
	t := m.nackTerms(h, w.id, nack)
	m.proposeFor(h, &state.NackCommand{Nack: c, MinBackoff: t.minBackoff, MaxBackoff: t.maxBackoff}, w)
}

// startDelays starts the leader's timers for a nack that was just applied.
func (m *Machine) startDelays(h group.Host, id model.SubscriptionID, c state.FailingCommand, out *state.Outcome,
	nack *call.NackCursors,
) {
	t := m.nackTerms(h, id, nack)
	for _, at := range state.FailedIn(c, out) {
		part := m.noted(m.state.Subscription(id), at.Partition)
		f := part.Failure(at.Offset)
		if f == nil {
			continue
		}
		steps := f.Attempts()
		if nack.Unsent { // it never uses an attempt, and no breaker paces it
			steps = f.Failures()
		}
		part.notes.edit(at.Offset).until = h.Now().Add(t.backoff(steps))
	}
}

// recordsExtension reports whether an extension must be in the log to last through a failover. With exactly-once
// delivery all must, because the ack deadline could be lowered before it. So must those of a share consumer, whose
// leases get no new deadline.
func (m *Machine) recordsExtension(h group.Host, st *state.Subscription, member model.MemberID, by time.Duration) bool {
	recordsAll := st.ExactlyOnce().On || st.Member(member).IsShareConsumer()
	return by > m.terms(h, st.ID()).ack || (recordsAll && by > 0)
}

// finishExtend answers a member's request that extended the leases in c. It writes an entry only if the extension must
// be recorded, or replaces a recorded one.
func (m *Machine) finishExtend(
	h group.Host, w *wait, st *state.Subscription, member model.MemberID, c *state.ExtendCommand, resp call.Response,
) {
	if !m.recordsExtension(h, st, member, c.By) {
		c.By = 0
		c.Items = slices.DeleteFunc(c.Items, func(item state.Returned) bool {
			part := st.Partition(item.Partition)
			if st.Shared() {
				return part.Leases().Find(item.Offset).Until == 0
			}
			return !part.Extended()
		})
	}
	if len(c.Items) == 0 {
		m.confirm(h, w, resp, nil)
	} else {
		w.said = &said{resp: resp}
		m.hold(w)
		m.proposeFor(h, c, w)
	}
	m.noteDeadline(h, st.ID())
}

// untilAge converts a time of the age clock to this leader's monotonic clock.
func (m *Machine) untilAge(h group.Host, at model.Wall) model.Mono {
	return max(1, h.Now().Add(max(0, time.Duration(at-m.age(h)))))
}

// age returns the age clock of an entry that is proposed now.
func (m *Machine) age(h group.Host) model.Wall {
	clock := m.lead.clock
	clock.Move(m.lead.source.Stamp(group.ReadClocks(h), &clock))
	return clock.Aged
}

// resumeDelays replaces the notes of an earlier leadership with the recorded delays.
func (m *Machine) resumeDelays(h group.Host, st *state.Subscription) {
	for p := range st.Partitions() {
		part := m.noted(st, model.Partition(p))
		for i := range part.Failed() {
			f := &part.Failed()[i]
			note := part.notes.edit(f.Offset())
			*note = failureNote{offset: f.Offset(), firstAt: note.firstAt, lastAt: note.lastAt}
			if f.NotBefore() != 0 {
				note.until = m.untilAge(h, f.NotBefore())
			}
		}
	}
}

// delayEnd returns when a message's redelivery delay ends, or 0 if it has had none since its last attempt.
func (p notedPartition) delayEnd(o model.Offset) model.Mono {
	until := p.notes.find(o).until
	if until == 0 || p.IsAcked(o) {
		return 0
	}
	return until
}

// delayedFrom returns the first offset whose redelivery delay has not ended, or state.NoEnd.
func (p notedPartition) delayedFrom(now model.Mono) model.Offset {
	for i := range p.notes.failures {
		if note := &p.notes.failures[i]; note.until > now && !p.IsAcked(note.offset) {
			return note.offset
		}
	}
	return state.NoEnd
}

// nextRedelivery returns when the next redelivery delay ends.
func (s scope) nextRedelivery(now model.Mono) model.Mono {
	at := model.Never
	for p := range s.st.Partitions() {
		at = min(at, s.noted(model.Partition(p)).nextRedelivery(now))
	}
	return at
}

func (p notedPartition) nextRedelivery(now model.Mono) model.Mono {
	at := model.Never
	for i := range p.notes.failures {
		if note := &p.notes.failures[i]; now < note.until && note.until < at && !p.IsAcked(note.offset) {
			at = note.until
		}
	}
	return at
}
