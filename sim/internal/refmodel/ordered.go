package refmodel

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// forgetResponse drops the record of a member's last ordered response.
func (d *sub) forgetResponse(m *member) {
	for p := range d.partitions {
		if part := &d.partitions[p]; part.owner == m.id {
			part.position, part.recordedFrom, part.recordedTo = 0, 0, 0
		}
	}
}

// takeOrderedSequence repeats the last pull, confirms it, or starts over at the cursors.
func (s *step) takeOrderedSequence(d *sub, m *member, q *call.Pull) {
	switch next := m.sequence != 0 && q.PullSequence == m.sequence+1; {
	case q.PullSequence == m.sequence:
		return
	case q.Follows && m.sequence == 0:
		s.refuseIf(true, model.ReasonStreamEnded)
	case q.Follows && !next:
		s.refuseIf(true, model.ReasonFenced)
	case m.sequence == 0 || q.PullSequence == 1:
		d.forgetResponse(m)
	case next:
		for p := range d.partitions {
			if part := &d.partitions[p]; part.owner == m.id {
				part.position, part.recordedFrom, part.recordedTo = max(part.position, part.recordedTo), 0, 0
			}
		}
	default:
		s.refuseIf(true, model.InvalidArgument)
	}
	if len(s.refusals) == 0 {
		m.sequence, m.recorded = q.PullSequence, 0
	}
}

// start returns the offset from which a pull reads, unless it is acked.
func (p *partition) start(q *call.Pull) int {
	if q.PullSequence == 0 {
		return 0
	}
	return p.position
}

func (s *step) readyOrdered(d *sub, m *member, q *call.Pull, certainly bool) time.Duration {
	first := never
	for p := range d.partitions {
		first = min(first, s.readyIn(d, p, m, q, certainly))
	}
	return first
}

// readyIn is ready for one partition.
func (s *step) readyIn(d *sub, p int, m *member, q *call.Pull, certainly bool) time.Duration {
	part, from, behindOthers := &d.partitions[p], time.Duration(0), false
	if part.owner != m.id || certainly && !d.even() && d.share(m.id) > len(d.partitions)/len(d.members) {
		return never // with more than its share, it may be giving up any partition
	}
	for offset := range part.messages {
		x := &part.messages[offset]
		if x.acked {
			continue
		}
		at, deliverable := s.availability(d, p, offset, certainly)
		if from = max(from, at); !deliverable || offset < part.start(q) {
			behindOthers = true
			continue
		}
		isolated := certainly && behindOthers && part.expired && d.settings.MaxAttempts != 0
		if !isolated && (x.holder != 0 || d.room(m.session, q) > 0) {
			return from
		}
		break
	}
	return never
}

// checkTurns requires that a member's partitions take turns while its pulls cannot serve them all.
func (s *step) checkTurns(d *sub, m *member, q *call.Pull, got []delivery) {
	for p := range d.partitions {
		switch part := &d.partitions[p]; {
		case slices.ContainsFunc(got, func(g delivery) bool { return g.partition == p }):
			part.passedOver = 0
		case s.readyIn(d, p, m, q, true) <= s.From:
			part.passedOver++
			expect(part.passedOver < 2*len(d.partitions), "partition %d was passed over %d times", p, part.passedOver)
		}
	}
}

func (s *step) leaseOrdered(d *sub, m *member, q *call.Pull, got []delivery) {
	s.checkTurns(d, m, q, got)
	// Leases that end within 1/64 of the ack deadline may be merged.
	deadline := s.now.add(d.settings.AckDeadline)
	deadline.From -= d.settings.AckDeadline / 64
	next := 0
	for i, g := range got {
		part := &d.partitions[g.partition]
		first := i == 0 || got[i-1].partition != g.partition
		if first {
			next = part.start(q)
		}
		expect(part.owner == m.id, "%v belongs to %q", g, part.owner)
		expect(g.offset >= next, "%v was delivered before; the next offset is %d", g, next)
		for offset := range g.offset {
			x := &part.messages[offset]
			if offset >= next || d.exhausted(x) {
				s.observeAcked(d, g.partition, offset)
			}
			expect(x.acked || x.notBefore.From <= s.now.To, "%v overtakes the delayed offset %d", g, offset)
		}
		if x := &part.messages[g.offset]; x.holder == 0 {
			x.lease = lease{holder: m.session, delivery: uint64(s.To), deadline: deadline}
		}
		next, part.delivered = g.offset+1, max(part.delivered, g.offset+1)
		if q.PullSequence != 0 {
			if m.recorded, part.recordedTo = q.PullSequence, next; first {
				part.recordedFrom = g.offset
			}
		}
	}
}

// releaseFrom ends the leases from an offset on.
func (p *partition) releaseFrom(offset int) {
	p.position, p.recordedTo = min(p.position, offset), min(p.recordedTo, offset)
	for i := offset; i < len(p.messages); i++ {
		p.messages[i].lease, p.messages[i].extended = lease{}, Window{}
	}
}

func (s *step) nackOrdered(d *sub, q *call.Nack, m *member, named positions) (outcomes []any) {
	part, number := &d.partitions[named.partition], nackNumber{}
	if m != nil && q.Sequence != 0 {
		number = nackNumber{session: m.session, sequence: q.Sequence}
		if part.nacked.session == number.session && number.sequence <= part.nacked.sequence {
			d.unknown = d.unknown || part.nacked.unsure
			return []any{nil} // a repetition
		}
	}
	outcomes = s.checkDelivered(d, q.Member, q.Generation, named)
	maySucceed := slices.Contains(outcomes, nil)
	// The number outlasts a seek, after which the model judges the subscription again.
	succeededUnjudged := d.unknown && s.Err == nil
	if number.session != 0 && (maySucceed || succeededUnjudged) {
		number.unsure = s.Err != nil && (len(outcomes) > 1 || d.unknown)
		part.nacked = number
	}
	if !maySucceed {
		return outcomes
	}
	d.unknown = d.unknown || len(outcomes) > 1 && s.Err != nil // it may be this partition's error
	// Which of its messages are leased is decided before a nack takes effect, and a pull or an
	// expiry can come between.
	d.unknown = d.unknown || s.history.overlapsRequest(s.Call) || slices.ContainsFunc(part.messages, func(x message) bool {
		return !x.acked && d.leaseTimer(named.partition, &x).From <= s.now.To
	})
	var failed []int
	for _, offset := range named.distinct() {
		x := &part.messages[offset]
		leased := x.holder != 0
		// A pull that has waited for long can come between, too.
		leasedDuringCall := leased && time.Duration(x.delivery) > s.From
		d.unknown = d.unknown || leasedDuringCall
		if part.inherited && named.end() > part.delivered { // an earlier coordinator may have delivered it
			leased = part.returnedFrom == 0 || offset+1 < part.returnedFrom
			d.unknown = d.unknown || x.maybeAcked && !x.acked
		}
		if leased && !x.acked {
			failed = append(failed, offset)
			s.failAttempt(d, named.partition, offset, nackFailure(q), true, q.Delay)
		}
	}
	for _, offset := range failed {
		if offset >= part.delivered && (part.returnedFrom == 0 || offset < part.returnedFrom) {
			part.returnedFrom = offset + 1
		}
	}
	s.release(d, named.partition, failed)
	return outcomes
}

// extendOrdered sets the deadline of all leases up to the highest named offset.
func (s *step) extendOrdered(d *sub, q *call.ExtendLease, named positions, ends Window) []any {
	part, last := &d.partitions[named.partition], named.end()-1
	if !d.accepts(q.Member+suffix(s.caller()), q.Generation, named.partition) {
		return []any{model.ReasonFenced}
	}
	var x message
	if last < len(part.messages) {
		x = part.messages[last]
	}
	if last < part.delivered && x.holder == 0 && !x.acked {
		if x.maybeAcked {
			d.unknown = true
			return []any{nil, model.ReasonFenced}
		}
		return []any{model.ReasonFenced}
	}
	// A lease that is expiring takes along all later offsets, also one that was never delivered.
	mayExpire := func(y message) bool { return !y.acked && d.leaseTimer(named.partition, &y).From <= s.now.To }
	if last >= part.delivered && slices.ContainsFunc(part.messages, mayExpire) {
		d.unknown = true
		return []any{nil, model.ReasonFenced}
	}
	var recorded Window
	if q.Extension > d.settings.AckDeadline {
		recorded, part.extendedTo = ends, max(part.extendedTo, ends.To)
	}
	for offset := range part.messages {
		switch y := &part.messages[offset]; {
		case offset <= last:
			y.deadline, y.extended = ends, recorded
		case y.holder != 0: // it may share a lease with the last
			y.deadline = Window{min(y.deadline.From, ends.From), max(y.deadline.To, ends.To)}
		}
	}
	return []any{nil}
}
