package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// Without key order a slot covers a run of messages, so the cost of a lease does not depend on
// its size. A run is split when a request treats its messages differently. Replicas may split
// differently: snapshots list single messages, and no command's effect depends on the runs.

func (s *slot) end() model.Offset { return s.offset + 1 + model.Offset(s.more) }
func (s *slot) count() uint64     { return 1 + uint64(s.more) }

func (x interval) count() uint64 { return uint64(x.to - x.from) }

// cut removes the messages below an offset from a slot and returns them.
func (s *slot) cut(at model.Offset) slot {
	head := *s
	head.more = uint32(at - s.offset - 1)
	s.offset, s.more = at, s.more-head.more-1
	return head
}

// tracked counts the messages that have a slot.
func (p *partition) tracked() int { return len(p.slots) + p.more }

// recount follows the removal of slots.
func (p *partition) recount() {
	if p.more == 0 {
		return
	}
	p.more = 0
	for i := range p.slots {
		p.more += int(p.slots[i].more)
	}
}

// split cuts runs so that each slot lies either inside or outside of xs.
func (p *partition) split(xs intervals) {
	var out []slot // nil until the first cut
	for i := 0; i < len(p.slots) && (p.more > 0 && len(xs) > 0 || out != nil); i++ {
		s := p.slots[i]
		for s.more > 0 && len(xs) > 0 {
			if xs[0].to <= s.offset {
				xs = xs[xs.at(s.offset):]
				continue
			}
			at := xs[0].from
			if at <= s.offset {
				at = xs[0].to
			}
			if at >= s.end() {
				break
			}
			if out == nil {
				out = append(make([]slot, 0, len(p.slots)+8), p.slots[:i]...)
			}
			out = append(out, s.cut(at))
			p.more--
		}
		if out != nil {
			out = append(out, s)
		}
	}
	if out != nil {
		p.slots = out
	}
}

// slotsOf returns the ascending indexes of slots that cover exactly the tracked messages of xs.
func (p *partition) slotsOf(xs intervals) (at []int) {
	p.split(xs)
	for _, x := range xs {
		for i, _ := p.slotAt(x.from); i < len(p.slots) && p.slots[i].offset < x.to; i++ {
			at = append(at, i)
		}
	}
	return at
}

// byPartition collects the messages that a request names.
type byPartition []intervals

func (b *byPartition) add(p model.Partition, o model.Offset) {
	for int(p) >= len(*b) {
		*b = append(*b, nil)
	}
	(*b)[p].addOne(o)
}

// addOne adds an offset, at no cost if it continues the last interval.
func (s *intervals) addOne(o model.Offset) {
	if n := len(*s); n == 0 || (*s)[n-1].to <= o {
		s.push(o)
	} else {
		s.add(interval{o, o + 1})
	}
}

// update calls f with slots that cover exactly the named messages.
func (s *subscription) update(named byPartition, f func(*slot)) {
	for p, xs := range named {
		part := &s.partitions[p]
		for _, i := range part.slotsOf(xs) {
			f(&part.slots[i])
		}
	}
}

// runFrom returns the first unacknowledged messages of [from, to) that a lease treats alike:
// those of one slot, a single one that has failed or is being dead-lettered, or all up to the next
// of these. The result is empty if none is left.
func (p *partition) runFrom(from, to model.Offset) interval {
	o := p.acked.free(max(from, p.cursor))
	if o >= to {
		return interval{}
	}
	i, tracked := p.slotAt(o)
	if tracked {
		return interval{o, min(to, p.slots[i].end())}
	}
	if i < len(p.slots) {
		to = min(to, p.slots[i].offset)
	}
	if k := p.acked.at(o); k < len(p.acked) {
		to = min(to, p.acked[k].from)
	}
	if k := p.failedAt(o); k < len(p.failed) {
		to = min(to, max(p.failed[k].offset, o+1))
	}
	if mv := p.letters.move; mv != nil && mv.offset >= o {
		to = min(to, max(mv.offset, o+1))
	}
	return interval{o, to}
}

// addRuns adds a copy of lease for each of xs. It works in place and from the end, where new
// leases usually belong.
func (p *partition) addRuns(xs intervals, lease slot) {
	i := len(p.slots) - 1
	p.slots = slices.Grow(p.slots, len(xs))[:len(p.slots)+len(xs)]
	for k := len(xs) - 1; k >= 0; {
		if i >= 0 && p.slots[i].offset > xs[k].from {
			p.slots[i+k+1] = p.slots[i]
			i--
			continue
		}
		lease.offset, lease.more = xs[k].from, uint32(xs[k].count()-1)
		p.slots[i+k+1] = lease
		p.more += int(lease.more)
		k--
	}
}

// singleSlots returns the slots with one for each message, as snapshots list them.
func (p *partition) singleSlots() []slot {
	if p.more == 0 {
		return p.slots
	}
	out := make([]slot, 0, p.tracked())
	for _, s := range p.slots {
		for s.more > 0 {
			out = append(out, s.cut(s.offset+1))
		}
		out = append(out, s)
	}
	return out
}
