package sharegroup

import (
	"slices"
	"sort"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// lease is a run of acquired records, [from, to), of one delivery.
type lease struct {
	from, to   model.Offset
	generation model.Generation
	delivery   uint64
	acquiredAt model.Mono
	expires    model.Mono // by this node's clock; the coordinator's deadline is about the same
	// isAbandoned says that the client may never acknowledge the records, because it has tried, or lost its session.
	isAbandoned bool
}

// appendTo adds the run's messages to the lists of a call.
func (l lease) appendTo(offsets []call.PartitionOffset, deliveries []uint64, p model.Partition,
) ([]call.PartitionOffset, []uint64) {
	n := int(l.to - l.from)
	offsets, deliveries = slices.Grow(offsets, n), slices.Grow(deliveries, n)
	for o := l.from; o < l.to; o++ {
		offsets = append(offsets, call.PartitionOffset{Partition: p, Offset: o})
		deliveries = append(deliveries, l.delivery)
	}
	return offsets, deliveries
}

func (l lease) isOld(now model.Mono) bool { return now.Sub(l.acquiredAt) >= QuickHold }

func (l lease) cut(from, to model.Offset) lease {
	l.from, l.to = max(l.from, from), min(l.to, to)
	return l
}

// leases are the runs of one partition. They ascend and do not overlap.
type leases []lease

func (ls leases) abandon() {
	for i := range ls {
		ls[i].isAbandoned = true
	}
}

func (ls leases) isInUse() bool {
	return slices.ContainsFunc(ls, func(l lease) bool { return !l.isAbandoned })
}

// overlapping returns the bounds of the runs that have an offset in [from, to).
func (ls leases) overlapping(from, to model.Offset) (first, end int) {
	first = sort.Search(len(ls), func(i int) bool { return ls[i].to > from })
	end = sort.Search(len(ls), func(i int) bool { return ls[i].from >= to })
	return first, max(first, end)
}

// covering returns the parts of the runs in [from, to), or false unless they leave no gap and last beyond now.
func (ls leases) covering(from, to model.Offset, now model.Mono) (parts []lease, isHeld bool) {
	first, end := ls.overlapping(from, to)
	for _, l := range ls[first:end] {
		if l.from > from || l.expires <= now {
			return nil, false
		}
		parts = append(parts, l.cut(from, to))
		from = l.to
	}
	return parts, from >= to
}

func (ls leases) remove(from, to model.Offset) leases {
	first, end := ls.overlapping(from, to)
	if first == end {
		return ls
	}
	var rest []lease
	if head := ls[first]; head.from < from {
		rest = append(rest, head.cut(head.from, from))
	}
	if tail := ls[end-1]; tail.to > to {
		rest = append(rest, tail.cut(to, tail.to))
	}
	return slices.Replace(ls, first, end, rest...)
}

// put adds a run, in place of any earlier delivery of its records.
func (ls leases) put(l lease) leases {
	ls = ls.remove(l.from, l.to)
	at, _ := ls.overlapping(l.from, l.to)
	return slices.Insert(ls, at, l)
}

// stillHeld returns the parts of a run that no later delivery has replaced.
func (ls leases) stillHeld(run lease) (parts []lease) {
	first, end := ls.overlapping(run.from, run.to)
	for _, l := range ls[first:end] {
		if l.generation == run.generation && l.delivery == run.delivery {
			parts = append(parts, l.cut(run.from, run.to))
		}
	}
	return parts
}
