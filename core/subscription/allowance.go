package subscription

import (
	"math"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// allowance is how many more messages an ordered member may be given.
//
// With flow control, half of the member's buffer is reserved in equal parts for the partitions that it can handle at
// once, so that stuck ones leave room for the rest. The other half is a pool, which keeps a single busy partition fast.
type allowance struct {
	member   uint64 // in all partitions together, by its credit
	reserved uint64 // messages that each partition may have out
	pool     uint64 // what is left for those beyond
}

func (d *orderedDelivery) allowance(m model.MemberID, t *terms) allowance {
	a := allowance{member: t.credit.messages, reserved: math.MaxUint64}
	s, owned := d.session(m), d.ownedBy(m)
	if s == nil || s.flow.Buffer == 0 {
		return a
	}
	concurrency := min(uint64(s.flow.Concurrency), uint64(len(owned)))
	if concurrency <= 1 {
		return a
	}
	buffer := min(uint64(s.flow.Buffer), t.member)
	if t.total != 0 {
		buffer = min(buffer, t.total)
	}
	a.reserved = max(1, buffer/(2*concurrency))
	if !d.ls.sessions[m].reports {
		return a // an earlier leader may have given out the pool, and only a report tells
	}
	a.pool = subtractOrZero(buffer, a.reserved*concurrency)
	for _, p := range d.activeByOwner()[m] {
		a.pool = subtractOrZero(a.pool, subtractOrZero(d.at(p).buffered(d.st.Partition(p)), a.reserved))
	}
	return a
}

// buffered counts the owner's messages, including those that it still has from an earlier leader.
func (mem *partitionMemory) buffered(part *state.Partition) uint64 {
	end := max(mem.leased, mem.reportedEnd, part.Cursor())
	return uint64(end-part.Cursor()) - part.Acked().Within(part.Cursor(), end)
}

// of returns the allowance of a partition that has this many messages out.
func (a *allowance) of(out uint64) uint64 {
	return min(a.member, subtractOrZero(a.reserved, out)+a.pool)
}

// take charges n further messages of such a partition.
func (a *allowance) take(out, n uint64) {
	a.member = subtractOrZero(a.member, n)
	fromPool := subtractOrZero(n, subtractOrZero(a.reserved, out))
	a.pool = subtractOrZero(a.pool, fromPool)
}

func subtractOrZero(a, b uint64) uint64 { return a - min(a, b) }
