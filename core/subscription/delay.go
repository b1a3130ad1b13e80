package subscription

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/group"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// The leader times redelivery delays and leases on its monotonic clock. The log also records when a delay or a long
// extension ends, by the log's age clock, and a new leader resumes these timers. Other leases need no record, because
// a new leader gives each a full ack deadline.

// nackCommand applies a nack and records when its messages may be redelivered.
type nackCommand struct {
	nack                   failingCommand // *returnCommand in shared mode, *lapseCommand in ordered mode
	minBackoff, maxBackoff time.Duration
}

// extendCommand records when leases end. In ordered mode an item covers the leases up to
// and including its offset.
type extendCommand struct {
	id    model.SubscriptionID
	items []returned
	by    time.Duration // 0 removes the record
}

// extension is the recorded end of an ordered partition's leases below an offset.
type extension struct {
	fence model.Generation // it is void under another fence
	to    model.Offset
	ends  model.Wall // age clock
}

func (*nackCommand) kind() kind   { return kindNack }
func (*extendCommand) kind() kind { return kindExtend }

// Code implements wire.Coder.
func (v *nackCommand) Code(c *wire.Codec) {
	_, shared := v.nack.(*returnCommand)
	if c.Bool(&shared); c.Decoding && shared {
		v.nack = &returnCommand{}
	} else if c.Decoding {
		v.nack = &lapseCommand{}
	}
	v.nack.Code(c)
	c.Duration(&v.minBackoff)
	c.Duration(&v.maxBackoff)
}

// Code implements wire.Coder.
func (v *extendCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.id)
	wire.Slice(c, &v.items, codeReturned)
	c.Duration(&v.by)
}

func (v *nackCommand) applyWith(s *state, why reason) outcome {
	out := v.nack.applyWith(s, why)
	t := terms{minBackoff: v.minBackoff, maxBackoff: v.maxBackoff}
	sub := s.subscriptions[subscriptionOf(v.nack)]
	for _, at := range failedIn(v.nack, &out) {
		if f := sub.partitions[at.partition].failure(at.offset); f != nil {
			f.notBefore = s.clock.Aged + model.Wall(t.backoff(f.attempts))
		}
	}
	return out
}

// failedIn returns the messages whose deliveries a command has ended. Some of them may be acked.
func failedIn(c command, out *outcome) (failed []place) {
	for i, err := range out.lapses {
		if err != nil {
			continue
		}
		switch c := c.(type) {
		case *returnCommand:
			failed = append(failed, place{c.items[i].partition, c.items[i].offset})
		case *lapseCommand:
			if !out.ended[i] {
				failed = append(failed, place{c.lapses[i].partition, c.lapses[i].offset})
			}
		}
	}
	return failed
}

func (v *extendCommand) apply(s *state) outcome {
	sub := s.subscriptions[v.id]
	if sub == nil {
		return outcome{err: gone(v.id)}
	}
	var ends model.Wall
	if v.by > 0 {
		ends = s.clock.Aged + model.Wall(v.by)
	}
	var leased byPartition
	for _, item := range v.items {
		if sub.inRange(item.partition) != nil {
			continue
		}
		switch part := &sub.partitions[item.partition]; {
		case sub.shared():
			if held, _ := sub.returned(&item); held.State.HasLease() {
				leased.add(item.partition, item.offset)
			}
		case item.generation < part.fence:
		case part.extended() && item.offset+1 < part.extension.to:
			part.extension.ends = max(part.extension.ends, ends) // one record serves both: late, never early
		case ends == 0:
			part.extension = extension{}
		default:
			part.extension = extension{part.fence, item.offset + 1, ends}
		}
	}
	for p, messages := range leased {
		sub.partitions[p].leases.Extend(messages, ends)
	}
	return outcome{}
}

// extended reports whether an ordered partition's recorded extension is in force.
func (p *partition) extended() bool { return p.extension.fence == p.fence && p.extension.to > p.cursor }

// nackTerms returns the subscription's terms with a nack's own delay as the backoff.
func (m *Machine) nackTerms(h group.Host, id model.SubscriptionID, delay time.Duration) terms {
	t := m.terms(h, id)
	t.minBackoff, t.maxBackoff = cmp.Or(delay, t.minBackoff), cmp.Or(delay, t.maxBackoff)
	return t
}

// proposeNack proposes a nack, with its delay.
func (m *Machine) proposeNack(h group.Host, w *wait, nack failingCommand, delay time.Duration) {
	t := m.nackTerms(h, w.id, delay)
	m.proposeFor(h, &nackCommand{nack, t.minBackoff, t.maxBackoff}, w)
}

// maxExcusedBackoffs bounds how far excused failures lengthen a delay, which must not outlast the outage by much.
const maxExcusedBackoffs = 4

// startDelays starts the leader's timers for a nack that was just applied.
func (m *Machine) startDelays(h group.Host, id model.SubscriptionID, nack failingCommand, out *outcome,
	delay time.Duration,
) {
	t := m.nackTerms(h, id, delay)
	for _, at := range failedIn(nack, out) {
		st := m.state.subscriptions[id]
		part := m.noted(st, at.partition)
		f := part.failure(at.offset)
		if f == nil {
			continue
		}
		steps := f.attempts
		if st.breaker.Tripping() { // the failures use no attempts, but nothing else slows them down yet
			steps = max(steps, min(f.failures(), maxExcusedBackoffs))
		}
		delay := max(t.backoff(steps), m.delivery(st).minDelay(h, f, &t))
		part.notes.edit(at.offset).until = h.Now().Add(delay)
	}
}

// recordsExtension reports whether an extension must be in the log to last through a failover. With exactly-once
// delivery all must, because the ack deadline could be lowered before it. So must those of a share consumer, whose
// leases get no new deadline.
func (m *Machine) recordsExtension(h group.Host, st *subscription, member model.MemberID, by time.Duration) bool {
	recordsAll := st.exactlyOnce.on || st.member(member).isShareConsumer()
	return by > m.terms(h, st.id).ack || (recordsAll && by > 0)
}

// finishExtend answers a member's request that extended the leases in c. It writes an entry only if the extension must
// be recorded, or replaces a recorded one.
func (m *Machine) finishExtend(
	h group.Host, w *wait, st *subscription, member model.MemberID, c *extendCommand, resp call.Response,
) {
	if !m.recordsExtension(h, st, member, c.by) {
		c.by = 0
		c.items = slices.DeleteFunc(c.items, func(item returned) bool {
			part := &st.partitions[item.partition]
			if st.shared() {
				return part.leases.Find(item.offset).Until == 0
			}
			return !part.extended()
		})
	}
	if len(c.items) == 0 {
		m.confirm(h, w, resp, nil)
	} else {
		w.said = &said{resp: resp}
		m.hold(w)
		m.proposeFor(h, c, w)
	}
	m.noteDeadline(h, st.id)
}

// untilAge converts a time of the age clock to this leader's monotonic clock.
func (m *Machine) untilAge(h group.Host, at model.Wall) model.Mono {
	return max(1, h.Now().Add(max(0, time.Duration(at-m.age(h)))))
}

// age returns the age clock of an entry that is proposed now.
func (m *Machine) age(h group.Host) model.Wall {
	clock := m.lead.clock
	clock.Move(m.lead.source.Stamp(h, &clock))
	return clock.Aged
}

// resumeDelays replaces the notes of an earlier leadership with the recorded delays.
func (m *Machine) resumeDelays(h group.Host, st *subscription) {
	for p := range st.partitions {
		part := m.noted(st, model.Partition(p))
		for i := range part.failed {
			f := &part.failed[i]
			note := part.notes.edit(f.offset)
			*note = failureNote{offset: f.offset, firstAt: note.firstAt, lastAt: note.lastAt}
			if f.notBefore != 0 {
				note.until = m.untilAge(h, f.notBefore)
			}
		}
	}
}

// delayEnd returns when a message's redelivery delay ends, or 0 if it has had none since its last attempt.
func (p notedPartition) delayEnd(o model.Offset) model.Mono {
	until := p.notes.find(o).until
	if until == 0 || p.isAcked(o) {
		return 0
	}
	return until
}

// delayedFrom returns the first offset whose redelivery delay has not ended, or noEnd.
func (p notedPartition) delayedFrom(now model.Mono) model.Offset {
	for i := range p.notes.failures {
		if note := &p.notes.failures[i]; note.until > now && !p.isAcked(note.offset) {
			return note.offset
		}
	}
	return noEnd
}

// nextRedelivery returns when the next redelivery delay ends.
func (s scope) nextRedelivery(now model.Mono) model.Mono {
	at := model.Never
	for p := range s.st.partitions {
		at = min(at, s.noted(model.Partition(p)).nextRedelivery(now))
	}
	return at
}

func (p notedPartition) nextRedelivery(now model.Mono) model.Mono {
	at := model.Never
	for i := range p.notes.failures {
		if note := &p.notes.failures[i]; now < note.until && note.until < at && !p.isAcked(note.offset) {
			at = note.until
		}
	}
	return at
}

// hasTimers reports whether a snapshot of the subscription needs cluster version 2.
func (s *subscription) hasTimers() bool {
	return slices.ContainsFunc(s.partitions, func(p partition) bool {
		return p.extension != extension{} ||
			slices.ContainsFunc(p.failed, func(f failure) bool { return f.notBefore != 0 }) ||
			p.leases.NeedsDetached()
	})
}

// codeTimers codes the fields that follow a subscription in snapshot format 9.
func (s *subscription) codeTimers(c *wire.Codec) {
	for p := range s.partitions {
		part := &s.partitions[p]
		wire.Uint(c, &part.extension.fence)
		wire.Uint(c, &part.extension.to)
		wire.Int(c, &part.extension.ends)
		for i := range part.failed {
			wire.Int(c, &part.failed[i].notBefore)
		}
		part.leases.CodeDetached(c)
	}
}
