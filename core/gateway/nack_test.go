package gateway

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// In ordered mode every nack uses an attempt, so a dead letter needs its error text.
func TestUnsentMarkAppliesOnlyInSharedMode(t *testing.T) {
	for _, mode := range []model.Mode{model.ModeOrdered, model.ModeShared} {
		f := newFake(t)
		f.subs[0].Settings.Mode = mode
		f.request(1, &call.Nack{Subscription: "orders/audit", Member: "m", Generation: 4, Unsent: true, Error: "timeout",
			Offsets: []call.PartitionOffset{{Offset: 9}}, Deliveries: []uint64{5}})
		got := f.next().req.(*call.NackCursors)
		shared := mode == model.ModeShared
		keptError := got.Detail != nil && got.Detail.Error == "timeout"
		if got.Unsent != shared || keptError == shared {
			t.Errorf("mode %v: forwarded with unsent=%t and detail %+v", mode, got.Unsent, got.Detail)
		}
	}
}
