package subscription

import (
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// This file has the leader's part of call.Detached. See lease.Policy for the leases themselves.

// superseded reports whether a later pull has begun, or another try of this one has got messages or is in the same
// entry. The member sees only one response, so leasing more could leave a gap in a key's order.
func (d *sharedDelivery) superseded(mb *state.Member, req *call.Deliver, entry []state.LeasePull) bool {
	if req.PullSequence == 0 {
		return false
	}
	// Apply gives a request with the same token the same messages again.
	isOtherTry := func(token uint64) bool { return token == 0 || token != req.Token }
	isRival := func(p state.LeasePull) bool {
		return p.ID == d.st.ID() && p.Session == mb.Joined() && isOtherTry(p.Token)
	}
	hasMessages := len(d.replay(mb, req.PullSequence)) > 0 && isOtherTry(mb.Token())
	return req.PullSequence < d.worker(mb.ID()).sequence || hasMessages || slices.ContainsFunc(entry, isRival)
}

// keyHolder returns the session whose keys a pull may continue, or 0 if it continues none.
func keyHolder(req *call.Grant, session uint64) uint64 {
	consumer := call.DecodeConsumer(req.Consumer, req.Detached != nil, req.PullSequence, call.Buffered{})
	// Parallel pulls could arrive in any order.
	if policy := lease.PolicyOf(consumer, false); policy.HeldByPull || policy.ParallelPulls {
		return 0
	}
	return session
}

// anyDetached reports whether one of the messages has a detached lease.
func anyDetached(s *state.Subscription, offsets []call.PartitionOffset) bool {
	return slices.ContainsFunc(offsets, func(o call.PartitionOffset) bool {
		return s.InRange(o.Partition) == nil && s.Partition(o.Partition).Leases().Find(o.Offset).Policy.OutlivesSession
	})
}

// noteSizes gives the timers the sizes of a new delivery's messages.
func (d *sharedDelivery) noteSizes(req *call.Deliver, delivery uint64) {
	sizes := req.Sizes
	for _, r := range req.Ranges {
		n := min(uint64(len(sizes)), uint64(r.To-r.From))
		d.noted(r.Partition).notes.timers.SetSizes(delivery, r.From, sizes[:n])
		sizes = sizes[n:]
	}
}

// bytesOf returns the size of some of a delivery's messages.
func bytesOf(req *call.Deliver, ranges []call.Range) (bytes uint64) {
	sizes := req.Sizes
	for _, read := range req.Ranges {
		n := min(uint64(len(sizes)), uint64(read.To-read.From))
		for _, r := range ranges {
			if r.Partition != read.Partition {
				continue
			}
			for o := max(r.From, read.From); o < min(r.To, read.From+model.Offset(n)); o++ {
				bytes += uint64(sizes[o-read.From])
			}
		}
		sizes = sizes[n:]
	}
	return bytes
}

// byteRoom returns the bytes that a member's own limit and its send window leave. d may be nil.
func (c *competing) byteRoom(now model.Mono, held memberBacklog, d *call.Detached) uint64 {
	room := c.sendRoom(now, held)
	if d != nil && d.MaxInFlightBytes != 0 {
		room = min(room, subtractOrZero(d.MaxInFlightBytes, held.bytes))
	}
	return room
}

// messagesWithin returns how many messages use up a number of bytes. The last one may exceed it.
func messagesWithin(sizes []uint32, bytes uint64) uint64 {
	for i, size := range sizes {
		if bytes == 0 {
			return uint64(i)
		}
		bytes = subtractOrZero(bytes, uint64(size))
	}
	return math.MaxUint64
}
