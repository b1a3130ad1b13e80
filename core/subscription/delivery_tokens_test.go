package subscription

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// parallelRead returns a delivery of member a that flow control does not limit. Its token follows from the offset.
func (b *bench) parallelRead(offset model.Offset) *call.Deliver {
	req := b.shareRead("a", 100+uint64(offset), offset)
	req.Scope = nil
	return req
}

func TestARepeatedDeliveryIsFoundBehindThoseOfParallelPulls(t *testing.T) {
	b := shareBench(t)
	var deliveries []uint64
	for offset := range model.Offset(state.MaxEarlierTokens + 2) {
		deliveries = append(deliveries, must[*call.Delivered](b, b.parallelRead(offset)).Delivery)
	}
	b.restartFromSnapshot()
	b.wantSnapshotVersion(compat.V7)

	again := must[*call.Delivered](b, b.parallelRead(1))
	b.wantGave(again, got{1, 1})
	if again.Delivery != deliveries[1] {
		t.Errorf("the repetition has delivery %d, and the first try %d", again.Delivery, deliveries[1])
	}
	b.wantGave(must[*call.Delivered](b, b.parallelRead(0))) // beyond the limit
}

// The member is working on both messages.
func TestALateTryThatNobodyWaitsForTakesNothingBack(t *testing.T) {
	b := shareBench(t)
	for _, offset := range []model.Offset{0, 1, 0} {
		b.wantGave(must[*call.Delivered](b, b.parallelRead(offset)), got{offset, 1})
	}
	for offset := range model.Offset(2) {
		b.Cancel(b.Call(b.parallelRead(offset)))
		b.Settle()
		b.wantGave(must[*call.Delivered](b, b.shareRead("b", 9, offset)))
	}
}
