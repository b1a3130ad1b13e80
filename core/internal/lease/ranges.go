package lease

import (
	"sort"

	"github.com/tapedeck/tapedeck/core/model"
)

// Set is a set of offsets.
type Set interface {
	// Next returns the first of the set's ranges that ends above an offset, or an empty range if there is none.
	Next(o model.Offset) Range
}

// Range is the offsets [From, To).
type Range struct{ From, To model.Offset }

func single(o model.Offset) Range { return Range{o, o + 1} }

// Count returns the number of offsets.
func (r Range) Count() uint64 { return uint64(r.To - r.From) }

// IsEmpty reports whether the range has no offsets.
func (r Range) IsEmpty() bool { return r.From >= r.To }

// Next implements Set.
func (r Range) Next(o model.Offset) Range {
	if r.To <= o {
		return Range{}
	}
	return r
}

// Ranges are ascending, not empty, and do not touch each other.
type Ranges []Range

// Next implements Set.
func (rs Ranges) Next(o model.Offset) Range {
	i := sort.Search(len(rs), func(i int) bool { return rs[i].To > o })
	if i == len(rs) {
		return Range{}
	}
	return rs[i]
}

// push adds a range that lies above all the others.
func (rs *Ranges) push(r Range) {
	if last := len(*rs) - 1; last >= 0 && (*rs)[last].To == r.From {
		(*rs)[last].To = r.To
		return
	}
	*rs = append(*rs, r)
}

func contains(set Set, o model.Offset) bool {
	next := set.Next(o)
	return !next.IsEmpty() && next.From <= o
}
