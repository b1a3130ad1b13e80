package partition

import (
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestSmallReadsOfALargeBatchLoadItOnce(t *testing.T) {
	h, m := lead(t, Limits{})
	for range 2 {
		put(t, h, batch.Encode(slices.Repeat([]batch.Message{{Payload: make([]byte, 10_000)}}, 10), batch.Options{}))
	}
	m.hot.clear()
	for o := range model.Offset(20) {
		resp, err := h.Do(&call.Read{Offset: o, MaxMessages: 1})
		if err != nil || batch.View(resp.(*call.ReadResult).Run).Base() != o/10*10 {
			t.Fatalf("offset %d is not in the result; error %v", o, err)
		}
	}
	if m.lastRead != 2 {
		t.Errorf("%d reads of segments for 2 batches", m.lastRead)
	}
}

func TestFilterStopsInALargeBatchOnceItHasEnough(t *testing.T) {
	h, _ := lead(t, Limits{})
	put(t, h, regions(strings.Repeat("ue", 2000), batch.Options{}))
	resp, err := h.Do(&call.Read{Filter: `attributes.region == "eu"`, Matches: 2})
	if err != nil {
		t.Fatal(err)
	}
	res := resp.(*call.ReadResult)
	if res.Next != 4 || !slices.Equal(res.Filtered, []call.Range{{From: 0, To: 1}, {From: 2, To: 3}}) {
		t.Errorf("filtered %d ranges up to offset %d", len(res.Filtered), res.Next)
	}
}
