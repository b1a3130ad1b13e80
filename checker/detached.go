package checker

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// judgeDetachedLease checks that a detached lease lasted until its deadline, whatever became of
// its member. a and b are consecutive deliveries of a message that was not nacked.
func (j *judge) judgeDetachedLease(s *sub, sp *subPart, a, b *gift) {
	lease := j.h.Ops[a.op].Pull.Lease
	if lease == 0 {
		return
	}
	if j.checked(TwoHolders); b.by < a.start+lease {
		j.fail(TwoHolders, []int32{a.op, b.op}, "%s of %s: offset %d was redelivered %d ms into a detached lease "+
			"of at least %d ms", sp.log.name, s.name, a.offset, (b.by-a.start)/1_000_000, lease/1_000_000)
	}
}

// ackMayWait returns a function that reports whether a successful ack of a message may depend on
// an earlier message of its key.
func (j *judge) ackMayWait(s *sub, sp *subPart) func(model.Offset) bool {
	if !s.create.KeyOrdered || !s.members.detached {
		return func(model.Offset) bool { return false }
	}
	before := j.keyPredecessors(s, sp)
	return func(o model.Offset) bool {
		_, follows := before[o]
		return follows || sp.log.final == nil || sp.log.final.LogStart > 0 || sp.log.compacted()
	}
}

// judgeAckOrder checks that a message with detached leases is acked again after the previous
// message of its key was redelivered.
func (j *judge) judgeAckOrder(s *sub, sp *subPart, dead map[uint64]int) {
	if !s.members.detached || !j.final.Drained || len(sp.seeks) > 0 {
		return
	}
	lastAck, attached := map[model.Offset]single{}, map[model.Offset]bool{}
	for _, a := range sp.singles {
		if a.by > lastAck[a.offset].by {
			lastAck[a.offset] = a
		}
	}
	for _, g := range sp.gifts {
		attached[g.offset] = attached[g.offset] || !j.h.Ops[g.op].Pull.Detached
	}
	next := map[model.Offset]model.Offset{}
	for o, previous := range j.keyPredecessors(s, sp) { // order: fills a map
		next[previous] = o
	}
	// A lost response may hide a lease that was not detached.
	lost := slices.IndexFunc(j.h.Ops, func(op Op) bool {
		return op.Pull != nil && op.Pull.Subscription == s.name && !op.Pull.Detached && !op.done()
	})
	for _, g := range sp.gifts {
		o, follows := next[g.offset]
		ack, acked := lastAck[o]
		if !follows || !acked || attached[o] || dead[sp.log.payloadAt(o)] > 0 || lost >= 0 && j.h.Ops[lost].Call < ack.by {
			continue
		}
		if j.checked(KeyOrder); ack.by < g.start {
			j.fail(KeyOrder, []int32{ack.op, g.op}, "%s of %s: offset %d was redelivered without offset %d of its key",
				sp.log.name, s.name, g.offset, o)
		}
	}
}
