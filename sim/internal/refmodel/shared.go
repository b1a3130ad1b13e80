package refmodel

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// ackState orders the acks of a key's detached leases; see call.Detached.
type ackState uint8

const (
	ackOpen ackState = iota
	ackHeld          // it takes effect after the acks of the key's earlier messages
	ackVoid          // the message returned with an earlier one of its key, and must follow it again
)

func (s *step) takeSharedSequence(m *member, q *call.Pull) {
	if q.PullSequence < cmp.Or(m.sequence, m.recorded) {
		s.refuseIf(q.Follows, model.ReasonFenced)
		s.refuseIf(q.PullSequence != 1, model.InvalidArgument)
	}
	if len(s.refusals) == 0 {
		m.sequence, m.repeatsMaybe = q.PullSequence, m.repeatsMaybe || q.PullSequence == 1 && m.recorded > 1
	}
}

// orderingKey returns the key by which a message is ordered, or "".
func (st *state) orderingKey(d *sub, p, offset int) string {
	if !d.settings.KeyOrdered {
		return ""
	}
	return string(st.stored(d, p, offset).Key)
}

// earlier returns the offsets of the unacknowledged messages that precede a message in its key's order.
func (st *state) earlier(d *sub, p, offset int) (offsets []int) {
	key := st.orderingKey(d, p, offset)
	for o := 0; key != "" && o < offset; o++ {
		if !d.partitions[p].messages[o].acked && st.orderingKey(d, p, o) == key {
			offsets = append(offsets, o)
		}
	}
	return offsets
}

// suspect reports whether a message's next attempt must be isolated; see "Crashes" in the guide to dead letters.
func (d *sub) suspect(m *message) bool {
	const sharedAttempts = 4
	isLast := m.attempts > 0 && m.attempts+1 == d.settings.MaxAttempts
	keepsCrashing := m.failure == memberLost && m.attempts >= sharedAttempts && m.attempts < d.settings.MaxAttempts
	return (isLast || keepsCrashing) && !m.nacked
}

// holder returns the session that holds a pull's messages. A detached pull without a number has its own.
func (d *sub) holder(m *member, q *call.Pull) int {
	if q.Detached != nil && q.PullSequence == 0 {
		return d.sessions + 1
	}
	return m.session
}

// heldBytes returns the size of a member's messages: all, or those that the coordinator certainly counts.
func (s *step) heldBytes(d *sub, m *member, all bool) (bytes uint64) {
	d.each(func(p, offset int, x *message) {
		if x.holder == m.session && (all || x.counted) {
			bytes += uint64(s.stored(d, p, offset).Size())
		}
	})
	return bytes
}

func atByteLimit(q *call.Pull, bytes uint64) bool {
	return q.Detached != nil && q.Detached.MaxInFlightBytes != 0 && bytes >= q.Detached.MaxInFlightBytes
}

func (s *step) readyShared(d *sub, m *member, q *call.Pull, certainly bool) time.Duration {
	if d.room(m.session, q) <= 0 || atByteLimit(q, s.heldBytes(d, m, certainly)) {
		return never
	}
	first, suspects, skips := never, false, time.Duration(0)
	// Beside other members, one may be passed over for more messages of the keys that it holds.
	mayYield := certainly && len(d.members) > 1
	d.each(func(p, offset int, x *message) {
		suspects = suspects || d.suspect(x)
		at, deliverable := s.availability(d, p, offset, certainly)
		if !deliverable && x.attempts == 0 {
			skips = max(skips, at)
		}
		if !deliverable || x.holder != 0 {
			return
		}
		for _, o := range s.earlier(d, p, offset) {
			earlier := &d.partitions[p].messages[o]
			if mayYield && earlier.holder != 0 {
				return
			}
			after, blocks := s.availability(d, p, o, certainly)
			if holder := earlier.holder; blocks && holder != d.holder(m, q) {
				return
			} else if holder == 0 {
				at = max(at, after)
			}
		}
		first = min(first, at)
	})
	if own, _ := d.leases(m.session); certainly && suspects && own > 0 {
		return never
	}
	if hasSeeked := d.generation > model.FirstGeneration(d.id); certainly && hasSeeked && d.settings.KeyOrdered {
		first = max(first, d.unreported)
	}
	return max(first, skips)
}

func (s *step) leaseShared(d *sub, m *member, q *call.Pull, got []delivery) {
	id := s.Result.(*call.PullResult).Delivery
	expect(id > d.delivery, "delivery ID %d follows %d", id, d.delivery)
	d.delivery, m.delivery, m.recorded, m.repeatsMaybe = id, id, q.PullSequence, false
	l := lease{holder: d.holder(m, q), delivery: id, deadline: s.now.add(d.settings.AckDeadline)}
	d.sessions = max(d.sessions, l.holder)
	var extended Window
	if q.Detached != nil {
		extended = s.now.add(q.Detached.Lease)
		l.deadline, l.counted = extended, q.Detached.MaxInFlightBytes != 0
	}
	own, _ := d.leases(m.session)
	bytes, largest := s.heldBytes(d, m, false), uint64(0)
	expect(!atByteLimit(q, bytes), "the member held %d bytes", bytes)
	for _, g := range got {
		part := &d.partitions[g.partition]
		x := &part.messages[g.offset]
		expect(x.holder == 0, "%v is leased until %v", g, x.deadline)
		expect(!d.suspect(x) || len(got) == 1 && own == 0, "%v is not isolated", g)
		for _, offset := range s.earlier(d, g.partition, g.offset) {
			if part.messages[offset].holder != l.holder {
				s.observeAcked(d, g.partition, offset)
			}
		}
		x.lease, x.extended, x.detached, x.ackState = l, extended, q.Detached != nil, ackOpen
		part.delivered = max(part.delivered, g.offset+1)
		size := uint64(s.stored(d, g.partition, g.offset).Size())
		bytes, largest = bytes+size, max(largest, size)
	}
	// A response is sized by the first messages that were read, which others can replace.
	skips := d.settings.KeyOrdered || d.settings.MaxAttempts != 0 || len(d.pulls) > 0 || s.history.overlapsRequest(s.Call)
	expect(skips || !atByteLimit(q, bytes-largest), "the member holds %d bytes", bytes)
}

// release ends leases. Later messages of the partition in ordered mode, or of the key, return with them.
func (s *step) release(d *sub, p int, offsets []int) {
	part := &d.partitions[p]
	if len(offsets) == 0 {
		return
	}
	if !d.shared() {
		part.releaseFrom(slices.Min(offsets))
		return
	}
	for offset := slices.Min(offsets); offset < len(part.messages); offset++ {
		x := &part.messages[offset]
		follows := slices.ContainsFunc(s.earlier(d, p, offset), func(o int) bool { return slices.Contains(offsets, o) })
		if follows || slices.Contains(offsets, offset) {
			x.lease, x.extended, x.ackState = lease{}, Window{}, ackOpen
			if x.detached = x.detached && d.settings.KeyOrdered; follows && x.detached {
				x.ackState = ackVoid
			}
		}
	}
}

// ackInKeyOrder acks a message, unless it is detached and has to wait for an earlier one of its key.
func (s *step) ackInKeyOrder(d *sub, p, offset int) {
	part := &d.partitions[p]
	x, earlier := &part.messages[offset], s.earlier(d, p, offset)
	switch {
	case x.ackState != ackOpen:
	case !x.detached || len(earlier) == 0:
		x.acked, x.maybeAcked = true, false
	case slices.ContainsFunc(earlier, func(o int) bool { return part.messages[o].maybeAcked }):
		d.unknown = true
	case x.holder != 0:
		x.ackState = ackHeld
	}
}

func (s *step) releaseHeldAcks(d *sub) {
	d.each(func(p, offset int, m *message) {
		m.acked = m.ackState == ackHeld && len(s.earlier(d, p, offset)) == 0
	})
}

// current returns the named messages that are leased under the named deliveries, and the outcomes
// for the partition.
func (d *sub) current(generation model.Generation, named positions) (offsets []int, outcomes []any) {
	part, outcomes := &d.partitions[named.partition], []any{nil}
	if generation < part.fence || generation > d.generation {
		return nil, []any{model.ReasonFenced}
	}
	for i, offset := range named.offsets {
		var x message
		if offset < len(part.messages) {
			x = part.messages[offset]
		}
		switch {
		case x.acked:
		case x.holder != 0 && x.delivery == named.deliveries[i]:
			offsets = append(offsets, offset)
		case x.maybeAcked:
			outcomes = append(outcomes, model.ReasonFenced)
		default:
			outcomes = append(slices.DeleteFunc(outcomes, func(o any) bool { return o == nil }), model.ReasonFenced)
		}
	}
	slices.Sort(offsets)
	return slices.Compact(offsets), outcomes
}

func (s *step) nackShared(d *sub, q *call.Nack, named positions) []any {
	offsets, outcomes := d.current(q.Generation, named)
	for _, offset := range offsets {
		if !q.Unsent {
			s.failAttempt(d, named.partition, offset, nackFailure(q), true, q.Delay)
		} else if q.Error != "" { // it backs off without using an attempt
			part := &d.partitions[named.partition]
			part.returned++
			part.messages[offset].notBefore = Window{s.now.From, s.now.To + call.MaxUnavailableDelay}
		}
	}
	s.release(d, named.partition, offsets)
	return outcomes
}

func (s *step) extendShared(d *sub, q *call.ExtendLease, m *member, named positions, ends Window) []any {
	offsets, outcomes := d.current(q.Generation, named)
	for _, offset := range offsets {
		x, long := &d.partitions[named.partition].messages[offset], q.Extension > d.settings.AckDeadline
		switch {
		case !x.detached && (m == nil || x.holder != m.session):
			outcomes = []any{model.ReasonFenced}
			continue
		case x.detached && long: // it can end late after a failover
			x.extended = Window{ends.From, max(x.extended.To, ends.To)}
		case x.detached:
			x.extended.From = 0
		case long:
			x.extended = ends
		default:
			x.extended = Window{}
		}
		x.deadline = ends
	}
	return outcomes
}
