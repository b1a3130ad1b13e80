package lease

import (
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/model"
)

const modelOffsets = 40

func drawRanges(t *rapid.T) (rs Ranges) {
	var at model.Offset
	for range rapid.IntRange(0, 5).Draw(t, "ranges") {
		at += model.Offset(rapid.IntRange(0, 8).Draw(t, "gap"))
		to := min(modelOffsets, at+model.Offset(rapid.IntRange(1, 12).Draw(t, "length")))
		if at < to {
			rs.push(Range{at, to})
		}
		at = to
	}
	return rs
}

func TestRunsActLikeAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var r runs[int]
		want := map[model.Offset]int{}
		t.Repeat(map[string]func(*rapid.T){
			"fill": func(t *rapid.T) {
				set := drawRanges(t)
				r.fill(set)
				for o := range model.Offset(modelOffsets) {
					if contains(set, o) {
						want[o] += 0
					}
				}
			},
			"update": func(t *rapid.T) {
				set := drawRanges(t)
				r.update(set, func(item *run[int]) { item.value++ })
				for o := range want {
					if contains(set, o) {
						want[o]++
					}
				}
			},
			"remove": func(t *rapid.T) {
				set := drawRanges(t)
				r.remove(set)
				maps.DeleteFunc(want, func(o model.Offset, _ int) bool { return contains(set, o) })
			},
			"removeFunc": func(*rapid.T) {
				r.removeFunc(func(item *run[int]) bool { return item.value == 1 })
				maps.DeleteFunc(want, func(_ model.Offset, value int) bool { return value == 1 })
			},
			"": func(t *rapid.T) {
				got := map[model.Offset]int{}
				for o := range model.Offset(modelOffsets) {
					if i, found := r.find(o); found {
						got[o] = r.items[i].value
					}
				}
				if !maps.Equal(got, want) || r.messages != uint64(len(want)) {
					t.Fatalf("got %+v; want %v", r, want)
				}
			},
		})
	})
}
