package subscription

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestPullsReserveSeparateRangesOfABacklog(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	grant := func(m model.MemberID) []call.Range {
		return must[*call.Granted](b, &call.Grant{Target: target(), Member: m, MaxMessages: 10, Wait: time.Second}).Ranges
	}
	must[*call.Delivered](b, &call.Deliver{Target: target(), Member: "a", Ranges: grant("a"),
		Generation: b.view().Generation, Ends: at(0, 1000)})
	b.wantRanges(grant("a"), span(0, 10, 20))
	b.wantRanges(grant("b"), span(0, 20, 30))
	b.lease("b", 10, span(0, 20, 30))
	b.lease("a", 10, span(0, 10, 14)) // its response had no room for more
	b.wantRanges(grant("b"), span(0, 14, 20), span(0, 30, 34))

	// Ranges that nobody reads return to all, and pulls get the whole partition for a while.
	b.Advance(reservationTimeout)
	b.wantRanges(grant("a"), span(0, 14, 20), span(0, 30, 60))
	b.Advance(rangePause)
	b.wantRanges(grant("a"), span(0, 14, 20), span(0, 30, 34))
}

func TestLeasedRangeIsSplitOnlyWhereItsMessagesDiffer(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	wantRuns := func(runs int, messages uint64) {
		t.Helper()
		p := b.machine().state.Subscription(b.nextID).Partition(0)
		if got := len(slices.Collect(p.Leases().All())); got != runs || p.Leased() != messages {
			t.Fatalf("%d runs hold %d messages; want %d and %d", got, p.Leased(), runs, messages)
		}
		saved, restored := b.machine().Snapshot(), New(b.config)
		if err := restored.Restore(saved); err != nil || !bytes.Equal(restored.Snapshot(), saved) {
			t.Fatalf("the snapshot depends on the runs: %v", err)
		}
	}
	d := b.draw("a", 0, 1000, 1000)
	wantRuns(1, 1000)
	b.ackEach("a", d.Generation, 0, 1, 2)
	wantRuns(1, 997)
	b.ackEach("a", d.Generation, 500, 501)
	wantRuns(2, 995)
	b.giveBack("a", d, time.Hour, 100)
	wantRuns(3, 994)
}

// A look-ahead that finds only the busy key must record it, so that the next one reads further.
func TestLookAheadPassesABacklogLongerThanOneRead(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{KeyOrdered: true})
	pull := func() *call.Delivered {
		r := b.grant("a", 0).Ranges[0]
		r.To = r.From + 100
		var keys []uint32
		for o := r.From; o < r.To; o++ {
			keys = append(keys, map[bool]uint32{true: 2, false: 1}[o == 250])
		}
		return b.lease("a", 1, r, keys...)
	}
	b.wantGave(pull(), got{0, 1})
	b.wantGave(pull(), got{1, 1})
	b.Advance(slowLease)
	b.wantGave(pull(), got{2, 1}) // nothing else can fill the room
	b.wantGave(pull())
	b.wantGave(pull(), got{250, 1})
}

func TestPullsQueueBehindManyRangeReads(t *testing.T) {
	const each = maxRangeMessages / maxRangeReads
	b := sharedBench(t, 2, model.SubscriptionSettings{})
	b.machine().config.MaxMembers = 100
	grant := func(i int) *call.Grant {
		return &call.Grant{Target: target(), Member: model.MemberID(fmt.Sprint("w", i)), MaxMessages: each, Wait: time.Second}
	}
	g := b.grant("a", 0)
	must[*call.Delivered](b, &call.Deliver{Target: target(), Member: "a", Ranges: []call.Range{span(0, 0, 1)},
		Generation: g.Generation, Ends: append(at(0, 100_000), at(1, 100_000)...)})
	first := must[*call.Granted](b, grant(0)).Ranges[0]
	for i := 1; i < maxRangeReads; i++ {
		must[*call.Granted](b, grant(i))
	}
	b.Call(grant(maxRangeReads))
	b.Settle()
	if n := b.machine().lead.lingering; n != 1 {
		t.Fatalf("%d pulls wait", n)
	}
	b.lease("w0", each, first)
	if n := b.machine().lead.lingering; n != 0 {
		t.Errorf("%d pulls wait after a read has finished", n)
	}
}
