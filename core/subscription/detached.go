package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
)

// This file has the leader's part of call.Detached. See lease.Policy for the leases themselves.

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
func (s *subscription) anyDetached(offsets []call.PartitionOffset) bool {
	return slices.ContainsFunc(offsets, func(o call.PartitionOffset) bool {
		return s.inRange(o.Partition) == nil && s.partitions[o.Partition].leases.Find(o.Offset).Policy.OutlivesSession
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
