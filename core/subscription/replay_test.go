package subscription

import (
	"testing"
)

// applyOldEntry commits a command as a leader of an earlier release has written it.
func (b *bench) applyOldEntry(c command) {
	b.Helper()
	if !b.Propose(encode(&entry{command: c})) {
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
	item := ackItem{ahead: intervals{{0, 1}, {7, 8}, {10, 11}}}
	b.applyOldEntry(&ackCommand{limit: 2, acks: []ack{{b.nextID, "a", d.Generation, []ackItem{item}}}})
	if got := b.view().Partitions[0]; got.Cursor != 0 || got.Acked != 2 {
		t.Fatalf("the partition is %+v; want cursor 0 and 2 acks", got)
	}
}

func TestAFailureFromBeforeVersion3BecomesADeadLetterWithoutACause(t *testing.T) {
	c := newCemetery(t, 1)
	c.pull("a", 0, 1)
	part := &c.machine().state.subscriptions[c.nextID].partitions[0]
	c.applyOldEntry(&lapseCommand{id: c.nextID, lapses: []lapse{part.lapse(0, 0)}})
	c.failover()
	c.serve()
	c.wantLetters(1)
	got := map[string]string{}
	for _, a := range c.letters[0].Attributes {
		got[a.Name] = a.Value
	}
	if got[AttributeCause] != "" || got[AttributeReason] != "not acknowledged in 1 deliveries; 1 are allowed" {
		t.Errorf("the letter has the attributes %v", got)
	}
	c.machine().EachDeadLetterCount(func(cause string, n uint64) {
		if (cause == "unknown") != (n == 1) {
			t.Errorf("%d letters are counted as %s", n, cause)
		}
	})
}
