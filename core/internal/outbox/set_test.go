package outbox_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

func TestSkipGapClosesOnlyTheGap(t *testing.T) {
	const end = 200_000_000_000
	for _, from := range []model.Offset{0, 3, 64, 130} {
		var s outbox.State
		s.SkipGap(from, end)
		open := s.Open.Count(0, end+5)
		if open != uint64(from)+5 || s.Open.Contains(from) || s.Open.Contains(end-1) || !s.Open.Contains(end) {
			t.Errorf("after a gap from %d, %d offsets are open: %+v", from, open, s.Open)
		}
	}
}

func TestARecoverySendsTheSurvivorsBatchesAgain(t *testing.T) {
	survivor := outbox.State{Batches: []call.Outgoing{{Partition: 1}}, Epoch: 1}
	for want, saved := range map[int]outbox.State{
		0: {Epoch: 1},                                           // they were sent
		1: {Batches: []call.Outgoing{{Partition: 1}}, Epoch: 1}, // they are still being sent
		2: {Batches: []call.Outgoing{{Partition: 2}}, Epoch: 2}, // others are
	} {
		saved.KeepUnfinished(&survivor, 0, 0)
		if len(saved.Batches) != max(want, 1) || saved.Batches[0].Partition != 1 {
			t.Errorf("case %d: the outbox has %+v", want, saved.Batches)
		}
	}
}

func TestSetMatchesABitmap(t *testing.T) {
	const size = 400
	offset := rapid.Custom(func(t *rapid.T) model.Offset { return model.Offset(rapid.IntRange(0, size-1).Draw(t, "")) })
	rapid.Check(t, func(t *rapid.T) {
		var set outbox.Set
		var closed [size]bool
		open := func(from, to model.Offset) (out []model.Offset) {
			for o := from; o < to; o++ {
				if !closed[o] {
					out = append(out, o)
				}
			}
			return out
		}
		fill := func(from, to model.Offset, v bool) {
			for o := from; o < to; o++ {
				closed[o] = v
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"close": func(t *rapid.T) {
				from := offset.Draw(t, "from")
				to := min(size, from+model.Offset(rapid.SampledFrom([]int{1, 3, 64, 150}).Draw(t, "length")))
				var all []model.Offset
				for o := from; o < to; o++ {
					all = append(all, o, o)
				}
				if got, want := set.Close(all), open(from, to); !slices.Equal(got, want) {
					t.Fatalf("closed %v, want %v", got, want)
				}
				fill(from, to, true)
			},
			"close below": func(t *rapid.T) {
				end := offset.Draw(t, "end")
				set.CloseBelow(end)
				fill(0, end, true)
			},
			"reopen": func(t *rapid.T) {
				start := offset.Draw(t, "start")
				set.ReopenFrom(start)
				fill(start, size, false)
			},
			"replace": func(t *rapid.T) {
				var other outbox.Set
				below, single := offset.Draw(t, "below"), rapid.SliceOf(offset).Draw(t, "single")
				other.CloseBelow(below)
				other.Close(single)
				from, to := offset.Draw(t, "from"), offset.Draw(t, "to")
				set.Replace(&other, from, to)
				for o := from; o < to; o++ {
					closed[o] = o < below || slices.Contains(single, o)
				}
			},
			"snapshot": func(t *rapid.T) {
				var decoded outbox.Set
				if err := wire.Decode(wire.Encode(&set), &decoded); err != nil {
					t.Fatal(err)
				}
				set = decoded
			},
			"": func(t *rapid.T) {
				from, to := offset.Draw(t, "from"), offset.Draw(t, "to")
				want := open(from, to)
				if got := slices.Collect(set.Between(from, to)); !slices.Equal(got, want) {
					t.Fatalf("open in [%d, %d): %v, want %v", from, to, got, want)
				}
				if set.Count(from, to) != uint64(len(want)) || set.Contains(from) == closed[from] ||
					set.Closed() != uint64(size-len(open(0, size))) {
					t.Fatalf("the counts of %+v are wrong for [%d, %d)", set, from, to)
				}
			},
		})
	})
}
