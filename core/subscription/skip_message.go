package subscription

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/group"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// skipMessageCommand gives up on messages, for an operator or for the circuit breaker. Unless it discards
// them, it only marks them as exhausted, and the usual steps then move them to the dead letters.
type skipMessageCommand struct {
	id        model.SubscriptionID
	at        place
	cause     cause // causeSkipped or causeBreaker
	discard   bool
	isCounted bool // a discard, from cluster version 7 on
	by        string
	lastError string           // from the leader's note
	fence     model.Generation // for the breaker, whose judgment a seek or another owner makes void

	// An operator's range, as in call.SkipDelivery. It has lastErrors instead of lastError.
	end        model.Offset
	messages   intervals
	lastErrors []handlerError // ascending

	// These are not encoded. They are as the proposer saw them.
	held    []place // those of the messages whose handlers may run, ascending
	revoked []revokedLease
}

type handlerError struct {
	offset model.Offset
	text   string
}

// maxSkipErrorBytes bounds the error texts that one range adds to the state.
const maxSkipErrorBytes = 64 << 10

func skipFields() tagged.Fields[command] {
	const name = "skipping a range of messages"
	end := func(c command) *model.Offset { return &c.(*skipMessageCommand).end }
	messages := func(c command) *intervals { return &c.(*skipMessageCommand).messages }
	lastErrors := func(c command) *[]handlerError { return &c.(*skipMessageCommand).lastErrors }
	codeErrors := func(c *wire.Codec, list *[]handlerError) {
		wire.Slice(c, list, func(c *wire.Codec, e *handlerError) {
			wire.Uint(c, &e.offset)
			wire.String(c, &e.text)
		})
	}
	return tagged.Of(
		tagged.Value(1, name, compat.V7, end, wire.Uint[model.Offset]),
		tagged.List(2, name, compat.V7, messages, codeIntervals),
		tagged.List(3, name, compat.V7, lastErrors, codeErrors),
		tagged.Value(40, "counting discarded messages", compat.V7,
			func(c command) *bool { return &c.(*skipMessageCommand).isCounted }, (*wire.Codec).Bool),
	)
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
	if v.end != 0 {
		return v.applyRange(sub)
	}
	part, offset := &sub.partitions[v.at.partition], v.at.offset
	if part.isAcked(offset) {
		return outcome{err: model.Errorf(model.FailedPrecondition,
			"offset %d of partition %d is already acknowledged or dead-lettered", offset, v.at.partition)}
	}
	if v.discard && part.isBeingDeadLettered(offset) {
		return outcome{err: model.Errorf(model.FailedPrecondition, "offset %d of partition %d cannot be discarded, "+
			"because its dead letter is already being written; repair the dead-letter topic, or seek past the message",
			offset, v.at.partition)}
	}
	if v.cause == causeBreaker {
		if part.fence != v.fence || part.failure(offset) == nil || !sub.breaker.Force() {
			return outcome{err: model.Errorf(model.Aborted, "the circuit breaker's judgment is outdated")}
		}
	} else {
		sub.revoke(v.at.partition, offset)
	}
	return v.giveUp(sub, []model.Offset{offset}, []handlerError{{offset, v.lastError}})
}

// isBeingDeadLettered reports whether a message's dead letter may be stored already, although its topic has not
// said so.
func (p *partition) isBeingDeadLettered(o model.Offset) bool {
	mv := p.letters.move
	return mv != nil && !mv.void && mv.offset == o
}

// applyRange passes over the messages that need no skip, so an operator can repeat it.
func (v *skipMessageCommand) applyRange(sub *subscription) outcome {
	if err := v.checkRange(); err != nil {
		return outcome{err: err}
	}
	part := &sub.partitions[v.at.partition]
	offsets := v.remaining(part)
	// Each message stays in the state until its dead letter is stored.
	if waiting := sub.countSkipped(); !v.discard && waiting+len(offsets) > call.MaxSkipRange {
		return outcome{err: model.Errorf(model.FailedPrecondition, "%d skipped messages of %s still wait for their "+
			"dead letters, and at most %d may; repeat the skip when they are stored", waiting, sub.ref, call.MaxSkipRange)}
	}
	if len(offsets) > 0 {
		sub.revoke(v.at.partition, offsets...)
	}
	// Without a consumer, the cursor would stop at the first offset that has no message for the subscription.
	part.acked.addAll(v.messages.holes(v.at.offset, v.end), part.cursor)
	part.settle()
	return v.giveUp(sub, offsets, v.lastErrors)
}

func (v *skipMessageCommand) checkRange() *model.Error {
	end, count := v.at.offset, model.Offset(0)
	for _, x := range v.messages {
		isInOrder := end <= x.from && x.from < x.to && x.to <= v.end
		if !isInOrder || x.to-x.from > call.MaxSkipRange-count {
			return model.Invalid("range", "must ascend and have at most %d offsets", call.MaxSkipRange)
		}
		end = x.to
		count += x.to - x.from
	}
	return nil
}

// remaining returns the offsets of the range that the command would change, in ascending order.
func (v *skipMessageCommand) remaining(part *partition) (offsets []model.Offset) {
	for _, x := range v.messages {
		for o := x.from; o < x.to; o++ {
			f := part.failure(o)
			isMarked := !v.discard && f != nil && f.cause == causeSkipped
			if !isMarked && !part.isAcked(o) && !part.isBeingDeadLettered(o) {
				offsets = append(offsets, o)
			}
		}
	}
	return offsets
}

// countSkipped counts the messages that an operator has skipped, and whose dead letters are not stored yet.
func (s *subscription) countSkipped() (count int) {
	for p := range s.partitions {
		for i := range s.partitions[p].failed {
			if s.partitions[p].failed[i].cause == causeSkipped {
				count++
			}
		}
	}
	return count
}

// giveUp discards unacknowledged messages, or marks them as exhausted. Both lists ascend.
func (v *skipMessageCommand) giveUp(sub *subscription, offsets []model.Offset, errors []handlerError) (out outcome) {
	part := &sub.partitions[v.at.partition]
	var all intervals
	for _, o := range offsets {
		all.add(interval{o, o + 1})
	}
	for _, x := range all {
		out.skipped = append(out.skipped, call.Range{Partition: v.at.partition, From: x.from, To: x.to})
	}
	if v.isCounted {
		sub.discardedBySkip += uint64(len(offsets))
	}
	if v.discard {
		part.acked.addAll(all, part.cursor)
		part.settle()
		return out
	}
	for _, o := range offsets {
		if part.failure(o) == nil {
			part.failed = slices.Insert(part.failed, part.failedAt(o), failure{offset: o})
		}
		f := part.failure(o)
		f.cause = v.cause
		f.skippedBy = v.by
		f.notBefore = 0
		i, hasError := slices.BinarySearchFunc(errors, o, func(e handlerError, o model.Offset) int {
			return cmp.Compare(e.offset, o)
		})
		if hasError {
			f.text = errors[i].text
		}
		out.changes.addFailure(v.id, failureChange{place: place{v.at.partition, o}, endsDelay: true})
	}
	return out
}

// revoke ends the leases of messages without using an attempt, so that their members go on. Leases of ordered mode
// are not replicated, so there the partition gets a new fence, as after a seek.
func (s *subscription) revoke(p model.Partition, offsets ...model.Offset) {
	part := &s.partitions[p]
	if !s.shared() {
		s.generation++
		part.fence = s.generation
		part.exemptTo = 0
		return
	}
	for _, o := range offsets {
		s.recordEnded(p, part.leases.Revoke(o))
	}
}

func (m *Machine) serveSkip(h group.Host, w *wait, st *subscription, req *call.SkipDelivery) {
	if err := st.inRange(req.Partition); err != nil {
		m.confirm(h, w, nil, err)
		return
	}
	c := &skipMessageCommand{id: st.id, at: place{req.Partition, req.Offset}, cause: causeSkipped,
		discard: req.Discard, by: req.By, isCounted: req.Discard, end: req.End}
	for _, r := range req.Messages.All() {
		c.messages = append(c.messages, interval{r.From, r.To})
	}
	if err := c.checkRange(); err != nil {
		m.finish(h, w, nil, err)
		return
	}
	part := m.noted(st, req.Partition)
	if c.end == 0 {
		c.lastError = part.lastError(req.Offset)
		c.held = []place{c.at}
	} else {
		c.describeRange(st, part)
	}
	c.revoked = st.leasesRevokedWith(c.held)
	m.hold(w)
	m.proposeFor(h, c, w)
}

// describeRange sets lastErrors and held.
func (v *skipMessageCommand) describeRange(st *subscription, part notedPartition) {
	errorBytes := 0
	for _, o := range v.remaining(part.partition) {
		// An ordered member starts with the lowest offsets.
		mayRun := !st.shared() || part.leases.IsLeased(o)
		if mayRun && len(v.held) < maxRecentSkips {
			v.held = append(v.held, place{v.at.partition, o})
		}
		text := part.lastError(o)
		if text != "" && !v.discard && errorBytes+len(text) <= maxSkipErrorBytes {
			v.lastErrors = append(v.lastErrors, handlerError{o, text})
			errorBytes += len(text)
		}
	}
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

func (m *Machine) skipMessageApplied(h group.Host, p *proposal, c *skipMessageCommand, out outcome) {
	if c.cause != causeBreaker {
		if out.err == nil {
			m.lead.subscription(c.id).skips.add(h.Now(), c.held, c.revoked)
		}
		m.finish(h, p.waits[0], c.response(out), out.err)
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

func (v *skipMessageCommand) response(out outcome) call.Response {
	if v.end == 0 {
		return &call.Empty{}
	}
	resp := &call.MessagesSkipped{}
	for _, r := range out.skipped {
		resp.Count += uint64(r.To - r.From)
	}
	return resp
}
