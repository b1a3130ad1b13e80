package subscription

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// hoggedKeys has member a hold the first message of every key for a second, while b waits.
func hoggedKeys(t *testing.T, keys model.Offset) (*bench, testLog, *call.Delivered) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: true})
	log := testLog{end: 20 * keys, key: func(o model.Offset) string { return fmt.Sprint(o % keys) }}
	first := b.pullFrom(log, "a", uint32(keys))
	b.wantGave(b.pullFrom(log, "b", 100))
	b.pass(time.Second)
	return b, log, first
}

func keysOf(log testLog, d *call.Delivered) map[string]bool {
	keys := map[string]bool{}
	for _, m := range gave(d) {
		keys[log.key(m.offset)] = true
	}
	return keys
}

func TestBusyMemberKeepsOnlyItsShareOfTheKeys(t *testing.T) {
	b, log, first := hoggedKeys(t, 10)
	log.end *= 2 // the rule also covers messages that no pull has seen
	kept := keysOf(log, b.pullFrom(log, "a", 1000))
	b.ackEach("a", first.Generation, offsets(0, 10)...)
	moved := keysOf(log, b.pullFrom(log, "b", 1000))
	if len(kept) != 5 || len(moved) != 5 {
		t.Fatalf("a was refilled with the keys %v, and b got %v; want 5 each", kept, moved)
	}
}

func TestGivenBackKeysAreDividedAmongTheMembers(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: true})
	log := testLog{end: 90, key: func(o model.Offset) string { return fmt.Sprint(o % 9) }}
	d := b.pullFrom(log, "a", 90)
	b.wantGave(b.pullFrom(log, "b", 90))
	b.wantGave(b.pullFrom(log, "c", 90))
	must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: d.Generation, Unsent: true,
		Offsets: at(0, offsets(0, 90)...), Deliveries: slices.Repeat([]uint64{d.Delivery}, 90)})
	d = b.pullFrom(log, "b", 90)
	if keys, n := keysOf(log, d), len(gave(d)); len(keys) != 3 || n != 30 {
		t.Fatalf("one of three members got %d messages of the keys %v; want all of three keys", n, keys)
	}
	b.pass(waitMemory)
	if keys := keysOf(log, b.pullFrom(log, "c", 90)); len(keys) != 6 {
		t.Fatalf("later, a member got the keys %v; want the other six", keys)
	}
}

func TestKeysStayWhenNobodyWaits(t *testing.T) {
	b, log, _ := hoggedKeys(t, 10)
	b.pass(waitMemory)
	if kept := keysOf(log, b.pullFrom(log, "a", 100)); len(kept) != 10 {
		t.Fatalf("a was refilled with the keys %v; want all", kept)
	}
}

func TestMemberThatCollectsBeforeItAcksIsRefilled(t *testing.T) {
	b, log, _ := hoggedKeys(t, 1)
	for range maxStarvation / time.Second {
		b.wantGave(b.pullFrom(log, "a", 100))
		b.wantGave(b.pullFrom(log, "b", 100))
		b.pass(time.Second)
	}
	if got := gave(b.pullFrom(log, "a", 100)); len(got) != 19 {
		t.Fatalf("given %v; want the key's other 19 messages", got)
	}
}

func TestOneKeyDoesNotFillAMembersBuffer(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: true})
	b.flow = call.FlowControl{Buffer: 8, Concurrency: 2}
	log := testLog{end: 3001, key: func(o model.Offset) string { return fmt.Sprint(o / 3000) }}
	b.wantGave(b.pullFrom(log, "a", 100), got{0, 1}, got{1, 1}, got{2, 1}, got{3, 1})
	b.wantGave(b.pullFrom(log, "a", 100), got{3000, 1})
}

func TestFlowControlHasNoEffectWithoutKeyOrder(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared})
	b.flow = call.FlowControl{Buffer: 4, Concurrency: 2}
	b.wantGave(b.pullFrom(testLog{end: 3}, "a", 100), got{0, 1}, got{1, 1}, got{2, 1})
}

func TestSlowMemberGivesItsLastKeyToOneWithRoom(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: true})
	log := testLog{end: 1, key: func(o model.Offset) string { return fmt.Sprint(o / 10) }}
	b.pullFrom(log, "slow", 1)
	b.pass(time.Second)
	log.end = 11
	b.wantGave(b.pullFrom(log, "quick", 100), got{10, 1})
	b.wantGave(b.pullFrom(log, "slow", 1))
}
