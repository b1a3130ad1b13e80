package lease

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func started(t *Table, ts *Timers, messages Range, delivery uint64, deadline model.Mono) {
	t.Take(Ranges{messages}, &Grant{Session: 1, Delivery: delivery, Policy: detached})
	ts.Start(&t.View, messages, delivery, 1, deadline)
}

func TestALeaseExpiresOnceUnlessItsReturnIsDropped(t *testing.T) {
	var table Table
	var ts Timers
	started(&table, &ts, Range{0, 10}, 1, 100)
	ts.Extend(Range{3, 10}, 200)

	if due := ts.Expire(&table.View, 100, false); len(due) > 0 {
		t.Errorf("%+v are due, although their policy differs", due)
	}
	due := ts.Expire(&table.View, 100, true)
	if len(due) != 1 || due[0].Range != (Range{0, 3}) || !ts.IsExpiring(2) || ts.IsExpiring(3) {
		t.Fatalf("%+v are due; want [0, 3)", due)
	}
	if again := ts.Expire(&table.View, 150, true); len(again) > 0 || ts.Deadline(&table.View) != 200 {
		t.Errorf("%+v are due again, and the next deadline is %d", again, ts.Deadline(&table.View))
	}
	ts.Postpone(Range{0, 3}, 160)
	if got := ts.Deadline(&table.View); got != 160 {
		t.Errorf("the deadline is %d after a dropped return; want 160", got)
	}
	if runs := len(table.slots.items); runs != 1 {
		t.Errorf("the timers have split the table into %d runs", runs)
	}
}

func TestSizesBelongToOneDelivery(t *testing.T) {
	var table Table
	var ts Timers
	started(&table, &ts, Range{0, 2}, 1, 100)
	started(&table, &ts, Range{2, 6}, 2, 100)
	ts.SetSizes(2, 1, []uint32{9, 5, 5, 7})

	var got []uint32
	for l := range ts.Leases(&table.View) {
		got = append(got, slices.Repeat([]uint32{l.Bytes}, int(l.Count()))...)
	}
	if want := []uint32{0, 0, 5, 5, 7, 0}; !slices.Equal(got, want) {
		t.Errorf("got %v; want %v", got, want)
	}
}

func TestNotesOfAckedMessagesArePruned(t *testing.T) {
	var table Table
	var ts Timers
	for o := range model.Offset(10 * minPruneAt) {
		started(&table, &ts, single(o), uint64(o)+1, 100)
		table.Remove(single(o))
		if notes := len(ts.notes.items); notes > minPruneAt {
			t.Fatalf("an empty table has %d notes", notes)
		}
	}
	if got := ts.Deadline(&table.View); got != model.Never {
		t.Errorf("an empty table has the deadline %d", got)
	}
}
