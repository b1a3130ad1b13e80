package state

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Many at once do what they do one by one.
func TestAddAll(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		at := rapid.Map(rapid.IntRange(0, 99), func(i int) model.Offset { return model.Offset(i) })
		draw := func(name string) (s Intervals) {
			for range rapid.IntRange(0, 30).Draw(rt, name) {
				from := at.Draw(rt, name)
				s.Add(Interval{from, from + 1 + at.Draw(rt, name)/30})
			}
			return s
		}
		one, more, above := draw("there"), draw("more"), at.Draw(rt, "above")
		many := slices.Clone(one)
		for _, x := range more {
			one.Add(Interval{max(x.From, above), x.To})
		}
		if many.AddAll(more, above); !slices.Equal(one, many) {
			rt.Fatalf("at once %v, one by one %v", many, one)
		}
	})
}

// Intervals do what a set of offsets does.
func TestIntervals(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var s Intervals
		var set [40]bool
		at := rapid.Map(rapid.IntRange(0, 39), func(i int) model.Offset { return model.Offset(i) })
		for range rapid.IntRange(1, 30).Draw(rt, "steps") {
			from, to := at.Draw(rt, "from"), at.Draw(rt, "to")
			if rapid.IntRange(0, 9).Draw(rt, "drop") == 0 {
				s.dropBelow(from)
				clear(set[:from])
			} else {
				s.Add(Interval{from, to})
				for o := from; o < to; o++ {
					set[o] = true
				}
			}
			compareWithSet(rt, s, set[:], from, to)
		}
	})
}

func compareWithSet(rt *rapid.T, s Intervals, set []bool, from, to model.Offset) {
	first := model.Offset(0)
	if len(s) > 0 && s[0].From == 0 {
		first = s[0].To
	}
	if err := s[min(len(s), int(min(first, 1))):].check(first); err != nil {
		rt.Fatal(err)
	}
	inside, open := uint64(0), map[model.Offset]bool{}
	for _, h := range s.Holes(from, to) {
		for o := h.From; o < h.To; o++ {
			open[o] = true
		}
	}
	for o := range model.Offset(len(set)) {
		in := from <= o && o < to
		if s.Has(o) != set[o] || open[o] != (in && !set[o]) || s.Free(o) < 40 && set[s.Free(o)] {
			rt.Fatalf("offset %d of %+v", o, s)
		}
		if in && set[o] {
			inside++
		}
	}
	if s.Within(from, to) != inside {
		rt.Fatalf("%d within [%d, %d) of %+v", s.Within(from, to), from, to, s)
	}
	var again Intervals
	c := wire.Codec{}
	codeIntervals(&c, &s)
	d := wire.Codec{Buf: c.Buf, Decoding: true}
	if codeIntervals(&d, &again); d.Err != nil || !slices.Equal(s, again) {
		rt.Fatalf("%+v became %+v", s, again)
	}
}
