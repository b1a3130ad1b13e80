package subscription

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// skipMessageCommand gives up on one message, for an operator or for the circuit breaker. Unless it discards the
// message, it only marks it as exhausted, and the usual steps then move it to the dead letters.
type skipMessageCommand struct {
	id        model.SubscriptionID
	at        place
	cause     cause // causeSkipped or causeBreaker
	discard   bool
	by        string
	lastError string           // from the leader's note
	fence     model.Generation // for the breaker, whose judgment a seek or another owner makes void
}

func (*skipMessageCommand) kind() kind { return kindSkipMessage }

// Code implements wire.Coder.
func (v *skipMessageCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.id)
	codePlace(c, &v.at)
	if v.cause.code(c); v.cause <= causeRejected {
		c.Fail(fmt.Errorf("a message cannot be skipped with cause %d", v.cause))
	}
	c.Bool(&v.discard)
	wire.String(c, &v.by)
	wire.String(c, &v.lastError)
	wire.Uint(c, &v.fence)
}

func (v *skipMessageCommand) apply(s *state) outcome {
	sub := s.use(v.id)
	if sub == nil {
		return outcome{err: gone(v.id)}
	}
	if err := sub.inRange(v.at.partition); err != nil {
		return outcome{err: err}
	}
	part, offset := &sub.partitions[v.at.partition], v.at.offset
	if part.isAcked(offset) {
		return outcome{err: model.Errorf(model.FailedPrecondition,
			"offset %d of partition %d is already acknowledged or dead-lettered", offset, v.at.partition)}
	}
	// The dead letter may be stored already, although its topic has not said so.
	if mv := part.letters.move; v.discard && mv != nil && !mv.void && mv.offset == offset {
		return outcome{err: model.Errorf(model.FailedPrecondition, "offset %d of partition %d cannot be discarded, "+
			"because its dead letter is already being written; repair the dead-letter topic, or seek past the message",
			offset, v.at.partition)}
	}
	if v.cause == causeBreaker {
		if part.fence != v.fence || part.failure(offset) == nil || !sub.breaker.Force() {
			return outcome{err: model.Errorf(model.Aborted, "the circuit breaker's judgment is outdated")}
		}
	} else {
		sub.revoke(v.at)
	}
	if v.discard {
		part.acked.add(interval{offset, offset + 1})
		part.settle()
		return outcome{}
	}
	if part.failure(offset) == nil {
		part.failed = slices.Insert(part.failed, part.failedAt(offset), failure{offset: offset})
	}
	f := part.failure(offset)
	f.cause, f.text = v.cause, v.lastError
	f.skippedBy = v.by
	f.notBefore = 0
	var out outcome
	out.changes.addFailure(v.id, failureChange{place: v.at, endsDelay: true})
	return out
}

// revoke ends a message's lease without using an attempt, so that its member goes on. Leases of ordered mode
// are not replicated, so there the partition gets a new fence, as after a seek.
func (s *subscription) revoke(at place) {
	part := &s.partitions[at.partition]
	if !s.shared() {
		s.generation++
		part.fence = s.generation
		part.exemptTo = 0
		return
	}
	s.recordEnded(at.partition, part.leases.Revoke(at.offset))
}

// recentSkips are the messages that an operator has skipped, for the members whose handlers may still run.
// A failover forgets them.
type recentSkips struct {
	messages []call.PartitionOffset
	latest   model.Mono
}

const maxRecentSkips = 64

func (r *recentSkips) add(now model.Mono, at place) {
	if len(r.messages) == maxRecentSkips {
		r.messages = r.messages[1:]
	}
	r.messages = append(r.messages, call.PartitionOffset{Partition: at.partition, Offset: at.offset})
	r.latest = now
}

// list returns them until every member has sent a heartbeat or lost its session.
func (r *recentSkips) list(now model.Mono, session time.Duration) []call.PartitionOffset {
	if now > r.latest.Add(2*session) {
		r.messages = nil
	}
	return slices.Clone(r.messages)
}

func (m *Machine) serveSkip(h host.Group, w *wait, st *subscription, req *call.SkipDelivery) {
	if err := st.inRange(req.Partition); err != nil {
		m.confirm(h, w, nil, err)
		return
	}
	m.hold(w)
	m.proposeFor(h, &skipMessageCommand{id: st.id, at: place{req.Partition, req.Offset}, cause: causeSkipped,
		discard: req.Discard, by: req.By, lastError: m.noted(st, req.Partition).lastError(req.Offset)}, w)
}

// lastError returns the handler's last error for a message, if this leader knows it.
func (p notedPartition) lastError(o model.Offset) string {
	f := p.failure(o)
	if f == nil {
		return ""
	}
	if report := p.notes.find(o).report; report != nil {
		return report.text
	}
	return f.text
}

func (m *Machine) skipMessageApplied(h host.Group, p *proposal, c *skipMessageCommand, out outcome) {
	if c.cause != causeBreaker {
		if out.err == nil {
			m.lead.subscription(c.id).skips.add(h.Now(), c.at)
		}
		m.finish(h, p.waits[0], &call.Empty{}, out.err)
		m.advance(h, c.id)
		return
	}
	if out.err == nil {
		m.lead.subscription(c.id).gate.Forced(h.Now())
		h.Note(fmt.Sprintf("subscription %s: the circuit breaker dead-letters offset %d of partition %d to try the next "+
			"message", m.state.subscriptions[c.id].ref, c.at.offset, c.at.partition))
	}
	m.structuralApplied(h, c.id)
}
