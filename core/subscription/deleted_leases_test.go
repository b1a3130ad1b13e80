package subscription

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestADeletedMessageKeepsItsKeyUntilItIsSettled(t *testing.T) {
	for name, c := range map[string]struct{ skips, filtered, reported []call.Range }{
		"retention":  {skips: []call.Range{span(0, 0, 4)}, reported: []call.Range{{To: 1}, {From: 2, To: 4}}},
		"compaction": {filtered: []call.Range{span(0, 0, 4)}},
	} {
		t.Run(name, func(t *testing.T) {
			b := sharedBench(t, 1, model.SubscriptionSettings{KeyOrdered: true})
			keys := []string{"y", "x", "y", "x", "x", "y"}
			first := b.draw("c", 0, 1, 6, keys...)
			running := b.draw("a", 0, 1, 6, keys...)
			b.wantGave(running, got{1, 1})
			if r := b.giveBack("c", first, call.AtOnce, 0); r.Err != nil {
				t.Fatal(r.Err)
			}

			deleted := must[*call.Delivered](b, &call.Deliver{Target: target(), Member: "c",
				Generation: running.Generation, Skips: c.skips, Filtered: c.filtered})
			if !slices.Equal(deleted.Skipped, c.reported) {
				t.Errorf("the pull reports %v as skipped, want %v", deleted.Skipped, c.reported)
			}
			b.wantGave(b.draw("c", 0, 6, 6, keys...), got{5, 1})

			if r := b.ackEach("a", running.Generation, 1); r.Err != nil || r.Cursor != 4 {
				t.Fatalf("the ack leaves the cursor at %d (%v), want 4", r.Cursor, r.Err)
			}
			b.wantGave(b.draw("c", 0, 6, 6, keys...), got{4, 1})
		})
	}
}

func TestADeletedDeadLetterEndsNoOtherLease(t *testing.T) {
	c := newCemetery(t, 1)
	c.settings.Mode, c.settings.KeyOrdered = model.ModeShared, true
	c.create()
	keys := []string{"y", "x", "x"}
	failing := c.draw("c", 0, 1, 3, keys...)
	c.wantGave(c.draw("a", 0, 1, 3, keys...), got{1, 1})
	c.start = 2
	if r := c.giveBack("c", failing, call.AtOnce, 0); r.Err != nil {
		t.Fatal(r.Err)
	}
	c.serve()
	if cursor := c.view().Partitions[0].Cursor; cursor != 1 {
		t.Errorf("the cursor is %d, want it at the held message", cursor)
	}
	c.wantGave(c.draw("c", 0, 3, 3, keys...))
}

func TestDeletedDeadLettersArePassedTogether(t *testing.T) {
	const messages = 100
	c := newCemetery(t, 1)
	c.settings.Mode = model.ModeShared
	c.create()
	failing := c.draw("c", 0, messages, messages)
	c.start = messages
	c.giveBack("c", failing, call.AtOnce, offsets(0, messages)...)
	c.serve()
	if cursor := c.view().Partitions[0].Cursor; cursor != messages {
		t.Errorf("the cursor is %d", cursor)
	}
}
