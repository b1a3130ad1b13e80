package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file implements call.Detached. A detached slot keeps its session number after the
// session ends, so its key stays unavailable to other members until the lease ends.

// ackState orders the acks of a key's detached leases.
type ackState uint8

const (
	ackOpen ackState = iota
	// ackHeld: the message is acked, but an earlier one of its key is still leased.
	ackHeld
	// ackVoid: the message came back with an earlier one of its key and must follow it again.
	ackVoid
	// ackStale: like ackVoid, but a buffering consumer still has the message, so its lease lasts. See buffered.go.
	ackStale
)

// superseded reports whether a later pull has begun, or another try of this one has got messages or is in the same
// entry. The member sees only one response, so leasing more could leave a gap in a key's order.
func (d *sharedDelivery) superseded(mb *member, req *call.Deliver, entry []leasePull) bool {
	if req.PullSequence == 0 {
		return false
	}
	// Apply gives a request with the same token the same messages again.
	isOtherTry := func(token uint64) bool { return token == 0 || token != req.Token }
	isRival := func(p leasePull) bool { return p.id == d.st.id && p.session == mb.joined && isOtherTry(p.token) }
	hasMessages := len(d.replay(mb, req.PullSequence)) > 0 && isOtherTry(mb.token)
	return req.PullSequence < d.worker(mb.id).sequence || hasMessages || slices.ContainsFunc(entry, isRival)
}

// keyHolder returns the session whose keys a pull may continue, or 0 for a pull that holds its
// messages by itself.
func keyHolder(req *call.Grant, session uint64) uint64 {
	if req.Detached != nil && req.PullSequence == 0 {
		return 0
	}
	return session
}

// expires reports whether a slot has a running deadline. A held ack has none: it ends with the
// lease that it waits for.
func (s *slot) expires() bool { return s.out() && s.ack != ackHeld }

// anyDetached reports whether one of the messages has a detached lease.
func (s *subscription) anyDetached(offsets []call.PartitionOffset) bool {
	return slices.ContainsFunc(offsets, func(o call.PartitionOffset) bool {
		if s.inRange(o.Partition) != nil {
			return false
		}
		i, ok := s.partitions[o.Partition].slotAt(o.Offset)
		return ok && s.partitions[o.Partition].slots[i].detached
	})
}

// ackInKeyOrder is ack for a partition with key order, where every unacknowledged message
// below the edge has a slot. It passes the messages that need not wait to apply.
func (p *partition) ackInKeyOrder(item ackItem, apply func(ackItem) *model.Error) *model.Error {
	end, _ := p.slotAt(item.end())
	if !slices.ContainsFunc(p.slots[:end], func(s slot) bool { return s.detached }) {
		return apply(item)
	}
	var ready intervals
	var held []model.Offset
	unacked := map[uint32]bool{}
	for i := range end {
		switch s := &p.slots[i]; {
		case s.ack == ackHeld:
		case s.ack == ackVoid || s.ack == ackStale || !item.ahead.has(s.offset):
			unacked[s.key] = s.key != keyless
		case !s.detached || !unacked[s.key]:
			ready.push(s.offset)
		case s.out():
			held = append(held, s.offset)
		}
	}
	item.ahead = ready
	if err := apply(item); err != nil {
		return err
	}
	for _, o := range held {
		if i, ok := p.slotAt(o); ok {
			p.slots[i].ack = ackHeld
		}
	}
	return nil
}

// releaseAcks applies the held acks that no longer wait, and reports whether there were any.
func (p *partition) releaseAcks() bool {
	end := len(p.slots)
	for end > 0 && p.slots[end-1].ack != ackHeld {
		end--
	}
	var ready intervals
	unacked := map[uint32]bool{}
	for i := range end {
		if s := &p.slots[i]; s.ack != ackHeld {
			unacked[s.key] = true
		} else if !unacked[s.key] {
			ready.push(s.offset)
		}
	}
	p.acked.addAll(ready, p.cursor)
	return len(ready) > 0
}

// startDetached notes the deadlines and sizes of a new delivery.
func (s *subscription) startDetached(req *call.Deliver, got *leased, now, deadline model.Mono) {
	sizes := req.Sizes
	for _, r := range req.Ranges {
		n := min(uint64(len(sizes)), uint64(r.To-r.From))
		s.partitions[r.Partition].noteSizes(got.delivery, r.From, sizes[:n])
		sizes = sizes[n:]
	}
	for _, r := range got.ranges {
		part := &s.partitions[r.Partition]
		for i, _ := part.slotAt(r.From); i < len(part.slots) && part.slots[i].offset < r.To; i++ {
			part.slots[i].since, part.slots[i].deadline = now, deadline
			part.slots[i].wasRead = false
		}
	}
}

// noteSizes gives a delivery's slots the sizes of the messages from an offset on. It splits runs
// where the size changes.
func (p *partition) noteSizes(delivery uint64, from model.Offset, sizes []uint32) {
	if len(sizes) == 0 {
		return
	}
	var alternate intervals // every other run of one size, whose bounds are all the changes
	end, inside := from+model.Offset(len(sizes)), true
	for i, size := range sizes {
		if i > 0 && size != sizes[i-1] {
			inside = !inside
		}
		if k, ok := p.slotAt(from + model.Offset(i)); ok && inside && p.slots[k].delivery == delivery {
			alternate.push(from + model.Offset(i))
		}
	}
	p.split(alternate)
	for _, i := range p.slotsOf(intervals{{from, end}}) {
		if s := &p.slots[i]; s.delivery == delivery {
			s.bytes = sizes[s.offset-from]
		}
	}
}

// atByteLimit reports whether a member may take no further message. d may be nil.
func (mb memberBacklog) atByteLimit(d *call.Detached) bool {
	return d != nil && d.MaxInFlightBytes != 0 && mb.bytes >= d.MaxInFlightBytes
}

// withinByteLimit returns how many of the wanted messages bring a member to its byte limit.
func (mb memberBacklog) withinByteLimit(req *call.Deliver, wanted uint64) uint64 {
	for i, size := range req.Sizes {
		if mb.atByteLimit(req.Detached) {
			return min(wanted, uint64(i))
		}
		mb.bytes += uint64(size)
	}
	return wanted
}
