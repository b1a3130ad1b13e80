package partition

import (
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestFilteredReadEndsAtTheRangeLimit(t *testing.T) {
	h, _ := lead(t, Limits{})
	put(t, h, regions(strings.Repeat("eu", 10_000), batch.Options{}))
	want := model.Offset(1)
	for at := model.Offset(0); at < 20_000; {
		res := sifted(t, h, at)
		if len(res.Filtered) > maxFilteredRanges || res.Next <= at || len(res.Run) == 0 {
			t.Fatalf("read at %d: %d ranges up to %d", at, len(res.Filtered), res.Next)
		}
		for _, r := range res.Filtered {
			if r.From != want || r.To != want+1 {
				t.Fatalf("filtered %+v; want offset %d", r, want)
			}
			want += 2
		}
		at = res.Next
	}
	if want != 20_001 {
		t.Fatalf("filtering ended before offset %d", want)
	}
}
