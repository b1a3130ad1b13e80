package state

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Interval is [from, to).
type Interval struct{ From, To model.Offset }

// Intervals are ascending, not empty, and do not touch each other.
type Intervals []Interval

// At finds the first interval that ends above an offset.
func (s Intervals) At(o model.Offset) int {
	i, _ := slices.BinarySearchFunc(s, o, func(x Interval, o model.Offset) int {
		if x.To <= o {
			return -1
		}
		return 1
	})
	return i
}

// Has says whether an offset lies in one of them.
func (s Intervals) Has(o model.Offset) bool {
	i := s.At(o)
	return i < len(s) && s[i].From <= o
}

// Free is the first offset at or above o that lies in none.
func (s Intervals) Free(o model.Offset) model.Offset {
	if i := s.At(o); i < len(s) && s[i].From <= o {
		return s[i].To
	}
	return o
}

// Add takes one in and joins what touches it then.
func (s *Intervals) Add(x Interval) {
	if x.From >= x.To {
		return
	}
	first, _ := slices.BinarySearchFunc(*s, x.From, func(y Interval, o model.Offset) int {
		if y.To < o {
			return -1
		}
		return 1
	})
	last := first
	for last < len(*s) && (*s)[last].From <= x.To {
		x.From, x.To = min(x.From, (*s)[last].From), max(x.To, (*s)[last].To)
		last++
	}
	*s = slices.Replace(*s, first, last, x)
}

// AddAll takes many in, above an offset: at a cost that follows from how many there
// are, where each by itself would move all that lie behind it.
func (s *Intervals) AddAll(xs Intervals, above model.Offset) {
	if len(xs) <= fewIntervals {
		for _, x := range xs {
			s.Add(Interval{max(x.From, above), x.To})
		}
		return
	}
	old := *s
	out := make(Intervals, 0, len(old)+len(xs))
	for len(old)+len(xs) > 0 {
		var x Interval
		if len(xs) == 0 || len(old) > 0 && old[0].From <= xs[0].From {
			x, old = old[0], old[1:]
		} else {
			x, xs = Interval{max(xs[0].From, above), xs[0].To}, xs[1:]
		}
		out.Add(x) // at the end, or into what is there
	}
	*s = out
}

// fewIntervals are added one by one.
const fewIntervals = 8

// dropBelow forgets what lies below an offset.
func (s *Intervals) dropBelow(o model.Offset) {
	i := s.At(o)
	*s = slices.Delete(*s, 0, i)
	if len(*s) > 0 {
		(*s)[0].From = max((*s)[0].From, o)
	}
}

// Holes are the parts of [from, to) in none of them, ascending.
func (s Intervals) Holes(from, to model.Offset) (out []Interval) {
	for i := s.At(from); from < to; i++ {
		if i == len(s) || s[i].From >= to {
			return append(out, Interval{from, to})
		}
		if from < s[i].From {
			out = append(out, Interval{from, s[i].From})
		}
		from = s[i].To
	}
	return out
}

// Within counts the offsets of [from, to) in them.
func (s Intervals) Within(from, to model.Offset) (n uint64) {
	for i := s.At(from); from < to && i < len(s) && s[i].From < to; i++ {
		n += uint64(min(s[i].To, to) - max(s[i].From, from))
	}
	return n
}

// check says what breaks the invariant; all must lie above the offset.
func (s Intervals) check(above model.Offset) error {
	for _, x := range s {
		if x.From <= above || x.From >= x.To {
			return fmt.Errorf("[%d, %d) follows %d", x.From, x.To, above)
		}
		above = x.To
	}
	return nil
}

// codeIntervals codes each as its distance from the one before and its length.
func codeIntervals(c *wire.Codec, s *Intervals) {
	last := model.Offset(0)
	wire.Slice(c, (*[]Interval)(s), func(c *wire.Codec, x *Interval) {
		gap, length := x.From-last, x.To-x.From
		wire.Uint(c, &gap)
		wire.Uint(c, &length)
		if c.Decoding {
			x.From = last + gap
			x.To = x.From + length
		}
		last = x.To
	})
}

// AtFraction returns the offset that a fraction in [0, 1) of the set precedes. The set must not be empty.
func (s Intervals) AtFraction(fraction float64) model.Offset {
	before := uint64(fraction * float64(s.Within(0, NoEnd)))
	for _, x := range s {
		if before < x.Count() {
			return x.From + model.Offset(before)
		}
		before -= x.Count()
	}
	return s[len(s)-1].To - 1
}

// NoEnd is the end of a range that may go on as far as there is something.
const NoEnd = ^model.Offset(0)
