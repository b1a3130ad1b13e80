package call

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestGapsCountOnlyTheOffsetsOutsideThem(t *testing.T) {
	gaps := Gaps{{From: 2, To: 5}, {From: 6, To: 9}}
	for from := range model.Offset(11) {
		for to := range model.Offset(11) {
			var want uint64
			for offset := from; offset < to; offset++ {
				if gaps.Skip(offset) == offset {
					want++
				}
			}
			if got := gaps.Count(from, to); got != want {
				t.Errorf("[%d, %d) has %d offsets, want %d", from, to, got, want)
			}
		}
	}
	for _, c := range []struct{ start, next, want model.Offset }{{0, 9, 6}, {7, 9, 7}, {0, 10, 10}} {
		if got := gaps.HighWatermark(c.start, c.next); got != c.want {
			t.Errorf("the log [%d, %d) shows the end %d, want %d", c.start, c.next, got, c.want)
		}
	}
}
