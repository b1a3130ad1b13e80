package subscription

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestRepeatedPullOfALeavingMemberIsEmpty(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	req := &call.Deliver{Target: target(), Member: "a", Generation: b.grant("a", 1).Generation, PullSequence: 1,
		Ranges: []call.Range{span(0, 0, 3)}}
	if first := must[*call.Delivered](b, req); len(gave(first)) != 3 {
		t.Fatalf("first delivery: %+v", first)
	}
	repeated := b.Call(req)
	b.Call(&call.Leave{Target: target(), Member: "a"})
	b.FinishIndexes()
	if got, ok := b.Answers[repeated].Resp.(*call.Delivered); !ok || len(got.Ranges) > 0 {
		t.Fatalf("got %+v, want an empty delivery", got)
	}
}
