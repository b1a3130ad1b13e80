package subscription

import (
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file builds sets of offsets, and passes them to package lease and back.

func (x interval) count() uint64 { return uint64(x.to - x.from) }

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

// push adds an offset that lies above all the intervals.
func (s *intervals) push(o model.Offset) {
	if n := len(*s); n > 0 && (*s)[n-1].to == o {
		(*s)[n-1].to++
		return
	}
	*s = append(*s, interval{o, o + 1})
}

// Next implements lease.Set.
func (s intervals) Next(o model.Offset) lease.Range {
	i := s.at(o)
	if i == len(s) {
		return lease.Range{}
	}
	return lease.Range{From: s[i].from, To: s[i].to}
}

func (s intervals) leaseRanges() lease.Ranges {
	ranges := make(lease.Ranges, len(s))
	for i, x := range s {
		ranges[i] = lease.Range{From: x.from, To: x.to}
	}
	return ranges
}

func intervalsOf(ranges lease.Ranges) (s intervals) {
	for _, r := range ranges {
		s = append(s, interval{r.From, r.To})
	}
	return s
}

// ackedOffsets is the lease.Set of a partition's acked messages.
type ackedOffsets struct{ p *partition }

// Next implements lease.Set.
func (a ackedOffsets) Next(o model.Offset) lease.Range {
	if o < a.p.cursor {
		return lease.Range{To: a.p.cursor}
	}
	return a.p.acked.Next(o)
}
