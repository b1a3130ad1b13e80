package subscription

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/subscription/state"
	"github.com/tapedeck/tapedeck/core/wire"
)

// applyOldEntry commits a command as a leader of an earlier release has written it.
func (b *bench) applyOldEntry(c state.Command) {
	b.Helper()
	if !b.Propose(wire.Encode(&state.Entry{Command: c})) {
		b.Fatal("the entry was dropped")
	}
	b.Settle()
}

func TestAnAckFromBeforeVersion4IsRefusedWhole(t *testing.T) {
	b := newBench(t, 1)
	d := b.pull("a", 0, 100)
	if r := b.single("a", d.Generation, 0, 3, 6); r.Err != nil {
		t.Fatal(r.Err)
	}
	// 0 is at the cursor and 7 extends a range. 10 needs a third range.
	item := state.AckItem{Ahead: state.Intervals{{From: 0, To: 1}, {From: 7, To: 8}, {From: 10, To: 11}}}
	ack := state.Ack{ID: b.nextID, Member: "a", Generation: d.Generation, Items: []state.AckItem{item}}
	b.applyOldEntry(&state.AckCommand{Limit: 2, Acks: []state.Ack{ack}})
	if got := b.view().Partitions[0]; got.Cursor != 0 || got.Acked != 2 {
		t.Fatalf("the partition is %+v; want cursor 0 and 2 acks", got)
	}
}

func TestAFailureFromBeforeVersion3BecomesADeadLetterWithoutACause(t *testing.T) {
	c := newCemetery(t, 1)
	c.pull("a", 0, 1)
	part := c.machine().state.Subscription(c.nextID).Partition(0)
	c.applyOldEntry(&state.LapseCommand{ID: c.nextID, Lapses: []state.Lapse{lapseOf(part, 0, 0)}})
	c.failover()
	c.serve()
	c.wantLetters(1)
	got := map[string]string{}
	for _, a := range c.letters[0].Attributes {
		got[a.Name] = a.Value
	}
	if got[AttributeCause] != "" || got[attributeReason] != "not acknowledged in 1 deliveries; 1 are allowed" {
		t.Errorf("the letter has the attributes %v", got)
	}
	c.machine().EachDeadLetterCount(func(cause string, n uint64) {
		if (cause == "unknown") != (n == 1) {
			t.Errorf("%d letters are counted as %s", n, cause)
		}
	})
}
