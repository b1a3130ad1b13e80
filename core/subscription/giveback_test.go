package subscription

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestGivenBackMessagesAreDividedAmongTheMembers(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared})
	d := b.draw("a", 0, 90, 90)
	b.draw("b", 0, 90, 90)
	b.draw("c", 0, 90, 90)
	must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: d.Generation, Unsent: true,
		Offsets: at(0, offsets(0, 90)...), Deliveries: slices.Repeat([]uint64{d.Delivery}, 90)})
	if n := len(gave(b.draw("b", 0, 90, 90))); n != 30 {
		t.Fatalf("one of three members got %d of 90 messages", n)
	}
	b.pass(waitMemory)
	if n := len(gave(b.draw("c", 0, 90, 90))); n != 60 {
		t.Fatalf("later, it got %d of 60", n)
	}
}

func TestGivenBackMessagesTakeTurnsWithRetries(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared})
	d := b.draw("a", 0, 10, 10)
	b.giveBack("a", d, 0, offsets(0, 9)...)
	must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: d.Generation, Unsent: true,
		Offsets: at(0, 9), Deliveries: []uint64{d.Delivery}})
	b.pass(time.Second)
	b.wantGave(b.draw("a", 0, 1, 10), got{0, 2})
	b.wantGave(b.draw("a", 0, 1, 10), got{9, 1})
}

func TestAMessageThatFoundItsConsumerUnavailableBacksOffWithoutAnAttempt(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 1})
	for range 20 {
		d := b.draw("a", 0, 1, 1)
		b.wantGave(d, got{0, 1})
		must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: d.Generation, Unsent: true,
			Unavailable: "HTTP 429", Offsets: at(0, 0), Deliveries: []uint64{d.Delivery}})
		b.wantGave(b.draw("a", 0, 1, 1))
		b.pass(call.MaxUnavailableDelay)
	}
}
