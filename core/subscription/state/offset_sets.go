package state

import (
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file builds sets of offsets, and passes them to package lease and back.

// Count returns the number of offsets.
func (x Interval) Count() uint64 { return uint64(x.To - x.From) }

// ByPartition collects the messages that a request names.
type ByPartition []Intervals

// Add adds a message.
func (b *ByPartition) Add(p model.Partition, o model.Offset) {
	for int(p) >= len(*b) {
		*b = append(*b, nil)
	}
	(*b)[p].AddOne(o)
}

// AddOne adds an offset, at no cost if it continues the last interval.
func (s *Intervals) AddOne(o model.Offset) {
	if n := len(*s); n == 0 || (*s)[n-1].To <= o {
		s.Push(o)
	} else {
		s.Add(Interval{o, o + 1})
	}
}

// Push adds an offset that lies above all the intervals.
func (s *Intervals) Push(o model.Offset) {
	if n := len(*s); n > 0 && (*s)[n-1].To == o {
		(*s)[n-1].To++
		return
	}
	*s = append(*s, Interval{o, o + 1})
}

// Next implements lease.Set.
func (s Intervals) Next(o model.Offset) lease.Range {
	i := s.At(o)
	if i == len(s) {
		return lease.Range{}
	}
	return lease.Range{From: s[i].From, To: s[i].To}
}

func (s Intervals) leaseRanges() lease.Ranges {
	ranges := make(lease.Ranges, len(s))
	for i, x := range s {
		ranges[i] = lease.Range{From: x.From, To: x.To}
	}
	return ranges
}

// IntervalsOf converts the ranges of package lease.
func IntervalsOf(ranges lease.Ranges) (s Intervals) {
	for _, r := range ranges {
		s = append(s, Interval{r.From, r.To})
	}
	return s
}

// ackedOffsets is the lease.Set of a partition's acked messages.
type ackedOffsets struct{ p *Partition }

// Next implements lease.Set.
func (a ackedOffsets) Next(o model.Offset) lease.Range {
	if o < a.p.cursor {
		return lease.Range{To: a.p.cursor}
	}
	return a.p.acked.Next(o)
}
