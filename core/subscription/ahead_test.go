package subscription

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// single acks messages one by one.
func (b *bench) single(
	m model.MemberID, g model.Generation, p model.Partition, offsets ...model.Offset,
) call.AckResult {
	b.Helper()
	req := &call.AckCursors{Target: target(), Member: m, Generation: g,
		Ends: []call.PartitionOffset{{Partition: p, Offset: 1 << 40}}}
	for _, o := range offsets {
		req.Offsets = append(req.Offsets, call.PartitionOffset{Partition: p, Offset: o})
	}
	return must[*call.Acked](b, req).Results[0]
}

func TestPullsLeaveOutWhatIsAckedAhead(t *testing.T) {
	b := newBench(t, 1)
	d := b.pull("a", 0, 10)
	b.single("a", d.Generation, 0, 0, 1, 4, 5, 8, 9)
	g := b.grant("a", 0)
	b.wantRanges(g.Ranges, span(0, 2, 0))
	if !slices.Equal(g.Acked, []call.Range{span(0, 4, 6), span(0, 8, 10)}) {
		t.Fatalf("acked %+v", g.Acked)
	}
	b.wantRanges(b.deliver("a", g.Generation, 0, span(0, 2, 12)).Ranges, span(0, 2, 4), span(0, 6, 8), span(0, 10, 12))
	b.wantRanges(b.deliver("a", g.Generation, 0, span(0, 2, 4), span(0, 6, 8), span(0, 10, 15)).Ranges,
		span(0, 2, 4), span(0, 6, 8), span(0, 10, 15))
	b.wantRanges(b.deliver("a", g.Generation, 0, span(0, 2, 4), span(0, 7, 8)).Ranges, span(0, 2, 4)) // 6 is left out
	b.failover()
	b.wantRanges(b.grant("a", 0).Ranges, span(0, 2, 0))
	b.single("a", d.Generation, 0, 2, 3)
	b.wantRanges(b.grant("a", 0).Ranges, span(0, 6, 0))
}

func TestReplayWithAcksAhead(t *testing.T) {
	b := newBench(t, 1)
	d := b.pull("a", 1, 10)
	b.single("a", d.Generation, 0, 3, 9)
	g := b.grant("a", 1)
	if !g.Replay || !slices.Equal(g.Acked, []call.Range{span(0, 3, 4)}) {
		t.Fatalf("%+v", g)
	}
	b.wantRanges(g.Ranges, span(0, 0, 9))
	want := []call.Range{span(0, 0, 3), span(0, 4, 9)}
	b.wantRanges(b.deliver("a", g.Generation, 1, span(0, 0, 9)).Ranges, want...)
	b.wantRanges(b.deliver("a", g.Generation, 1, want...).Ranges, want...)
	b.fails(&call.Deliver{Target: target(), Member: "a", Generation: g.Generation, PullSequence: 1,
		Ranges: want[:1]}, model.Unavailable, call.ReasonGrantAnew)
	b.wantRanges(b.grant("a", 2).Ranges, span(0, 10, 0)) // 9 is acked, too
}

func TestSeekForgetsAcksAhead(t *testing.T) {
	b := newBench(t, 2)
	d := b.pull("a", 0, 10)
	b.single("a", d.Generation, 0, 5)
	b.single("a", d.Generation, 1, 5)
	b.seek(0, 2)
	v := b.view()
	if v.Partitions[0].Acked != 0 || v.Partitions[1].Acked != 1 {
		t.Fatalf("%+v", v.Partitions)
	}
}

// A member that leaves holes is told to slow down, and nothing it acked is forgotten.
func TestHolesAreLimited(t *testing.T) {
	b := newBench(t, 1)
	b.config.MaxAhead = 3
	b.machine().config.MaxAhead = 3
	d := b.pull("a", 0, 100)
	if r := b.single("a", d.Generation, 0, 2, 4, 6); r.Err != nil {
		t.Fatal(r.Err)
	}
	r := b.single("a", d.Generation, 0, 8, 10)
	if r.Err == nil || r.Err.Reason != model.ReasonThrottled || r.Err.RetryAfter <= 0 ||
		b.view().Partitions[0].Acked != 3 {
		t.Fatalf("%+v, %+v", r, b.view().Partitions[0])
	}
	if r := b.single("a", d.Generation, 0, 3, 8); r.Err != nil { // fills one, opens one
		t.Fatal(r.Err)
	}
	b.acked("a", d.Generation, 0, 2, 5) // with 2, 3 and 4
	if v := b.view().Partitions[0]; v.Cursor != 5 || v.Acked != 2 {
		t.Fatalf("%+v", v)
	}
}

func TestHundredThousandHolesSurviveARestart(t *testing.T) {
	const holes = 100_000
	b := newBench(t, 1)
	b.Cat.DeleteSubscription(ref)
	b.settings.MaxInFlightMember = 2*holes + 2
	b.create()
	d := b.pull("a", 0, 2*holes+2)
	for from := 0; from < holes; from += 10_000 {
		offsets := make([]model.Offset, 10_000)
		for i := range offsets {
			offsets[i] = model.Offset(2*(from+i) + 1)
		}
		if r := b.single("a", d.Generation, 0, offsets...); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	if r := b.single("a", d.Generation, 0, 2*holes+1); r.Err == nil || r.Err.Reason != model.ReasonThrottled {
		t.Fatalf("%+v", r)
	}
	snapshot := b.machine().Snapshot()
	m := New(b.config)
	if err := m.Restore(snapshot); err != nil || m.Hash() != b.machine().Hash() {
		t.Fatal(err)
	}
	if v := b.view().Partitions[0]; v.Cursor != 0 || v.Acked != holes {
		t.Fatalf("%+v", v)
	}
	if len(snapshot) > 3*holes {
		t.Fatalf("the snapshot has %d bytes", len(snapshot))
	}
	b.failover()
	g := b.grant("a", 0)
	if len(g.Acked) != maxTold || g.Ranges[0].To != 2*maxTold+1 {
		t.Fatalf("%d ranges told, up to %d", len(g.Acked), g.Ranges[0].To)
	}
}

// A state that would not pass in one message any more takes no further holes, and
// lets everything pass that makes it smaller.
func TestAFullStateTakesNoMoreHoles(t *testing.T) {
	b := newBench(t, 2)
	m := b.machine()
	m.config.StateBytes = len(m.Snapshot()) + 200
	d := b.pull("a", 0, 1000)
	taken := model.Offset(1)
	for ; taken < 999; taken += 2 {
		if r := b.single("a", d.Generation, 0, taken); r.Err != nil {
			if r.Err.Reason != model.ReasonThrottled || r.Err.RetryAfter <= 0 {
				t.Fatal(r.Err)
			}
			break
		}
	}
	if size := len(m.Snapshot()); taken == 999 || size > 2*m.config.StateBytes {
		t.Fatalf("holes up to %d, %d bytes of %d", taken, size, m.config.StateBytes)
	}
	if r := b.single("a", d.Generation, 0, 0); r.Err != nil { // closes a gap
		t.Fatal(r.Err)
	}
	b.acked("a", d.Generation, 0, taken, taken)
	b.Advance(state.HolesRetry)
	if r := b.single("a", d.Generation, 0, taken+2); r.Err != nil {
		t.Fatal(r.Err)
	}
}
