package subscription

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func rangeSkip(from, to model.Offset, discard bool) *call.SkipDelivery {
	return &call.SkipDelivery{Target: target(), PartitionOffset: call.PartitionOffset{Offset: from}, End: to,
		Messages: &call.RangeList{Ranges: []call.Range{{From: from, To: to}}}, Discard: discard}
}

func (b *bench) wantSkipped(req *call.SkipDelivery, want uint64) {
	b.Helper()
	if got := must[*call.MessagesSkipped](b, req).Count; got != want {
		b.Fatalf("%d messages were skipped, want %d", got, want)
	}
}

func TestRangeSkipPassesOverAcknowledgedMessages(t *testing.T) {
	for _, keyed := range []bool{false, true} {
		b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: keyed})
		keys := []string{"a", "b", "c", "a", "b", "c"}
		d := b.draw("a", 0, 3, 6, keys...)
		b.ackEach("a", d.Generation, 1)
		b.wantSkipped(rangeSkip(0, 5, true), 4)
		b.wantSkipped(rangeSkip(0, 5, true), 0)
		b.failover()
		b.wantGave(b.draw("b", 0, 9, 6, keys...), got{5, 1})
	}
}

func TestSkippedMessagesThatWaitForDeadLettersAreBounded(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{MaxAttempts: 5})
	_ = b.fails(rangeSkip(0, call.MaxSkipRange+1, true), model.InvalidArgument, "")
	b.wantSkipped(rangeSkip(0, call.MaxSkipRange-1, false), call.MaxSkipRange-1)
	_ = b.fails(rangeSkip(call.MaxSkipRange-1, call.MaxSkipRange+1, false), model.FailedPrecondition, "")
	b.wantSkipped(rangeSkip(0, call.MaxSkipRange, false), 1)
	if err := New(b.config).Restore(b.machine().Snapshot()); err != nil {
		t.Fatal(err)
	}
	b.wantSkipped(rangeSkip(0, call.MaxSkipRange, true), call.MaxSkipRange)
}

func TestRangeDiscardLeavesADeadLetterThatIsUnderWay(t *testing.T) {
	c := newCemetery(t, 5)
	c.down[deadGroup] = true
	c.wantSkipped(rangeSkip(0, 3, false), 3)
	c.serve()
	c.wantSkipped(rangeSkip(0, 3, true), 2)
	c.down[deadGroup] = false
	c.pass(refusedRetry)
	c.serve()
	c.wantLetters(1)
}

func TestTheNackOfASkippedMessageReturnsItsKey(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: true})
	running := b.draw("a", 0, 1, 3, "k")
	must[*call.Empty](b, &call.SkipDelivery{Target: target(), Discard: true})
	b.wantGave(b.draw("a", 0, 2, 3, "k"), got{1, 1}, got{2, 1})
	b.giveBack("a", running, 0, 0)
	b.wantGave(b.draw("a", 0, 2, 3, "k"), got{1, 1}, got{2, 1})
	b.giveBack("a", running, 0, 0) // a delayed copy
	b.wantGave(b.draw("b", 0, 2, 3, "k"))
}

func TestTheNackOfAMessageBehindASkippedOneReturnsItsKey(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: true})
	running := b.draw("a", 0, 2, 3, "k")
	must[*call.Empty](b, &call.SkipDelivery{Target: target(), Discard: true})
	b.wantGave(b.draw("b", 0, 1, 3, "k"), got{1, 1})
	b.ackEach("b", running.Generation, 1)
	b.wantGave(b.draw("a", 0, 2, 3, "k"), got{2, 1})
	b.giveBack("a", running, 0, 1)
	b.wantGave(b.draw("a", 0, 2, 3, "k"), got{2, 1})
}

func TestTheNackOfARevokedLeaseLeavesItsNewDelivery(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: true})
	running := b.draw("a", 0, 2, 3, "k")
	must[*call.Empty](b, &call.SkipDelivery{Target: target(), Discard: true})
	b.wantGave(b.draw("a", 0, 2, 3, "k"), got{1, 1}, got{2, 1})
	b.giveBack("a", running, 0, 1)
	b.wantGave(b.draw("a", 0, 3, 3, "k"))
}
