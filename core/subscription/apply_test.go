package subscription

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A member cannot ack what an assignment under way is about to give it: nothing
// of it was delivered, so nothing was compared with the log's end.
func TestAckAheadOfAssignment(t *testing.T) {
	b := newBench(t, 2)
	b.grant("a", 0)
	b.grant("b", 0)
	b.Settle()
	g := b.view().Generation
	b.Call(&call.Leave{Target: target(), Member: "a"})
	b.Host.Commit(1) // the end of a's session; what a held is about to go to b
	ref := b.Call(&call.AckCursors{Target: target(), Member: "b", Generation: g + 2,
		UpTo: []call.PartitionOffset{{Partition: 0, Offset: 1 << 30}, {Partition: 1, Offset: 1 << 30}}})
	b.Settle()
	for _, r := range b.Answers[ref].Resp.(*call.Acked).Results {
		if r.Err == nil || b.view().Partitions[r.Partition].Cursor != 0 {
			t.Fatalf("%+v", r)
		}
	}
}

func TestDeliveryIsClipped(t *testing.T) {
	b := newBench(t, 1)
	d := b.pull("a", 0, 10)
	b.acked("a", d.Generation, 0, 4, 4)
	b.wantRanges(b.deliver("a", d.Generation, 0, span(0, 0, 8)).Ranges, span(0, 4, 8))
	if got := b.deliver("a", d.Generation, 0, span(0, 11, 20)); len(got.Ranges) != 0 {
		t.Fatalf("%+v leaves [10, 11) out", got.Ranges)
	}
	b.fails(&call.Deliver{Target: target(), Member: "a", Generation: d.Generation,
		Ranges: []call.Range{span(3, 0, 1)}}, model.InvalidArgument, "")
	b.fails(&call.Deliver{Target: target(), Member: "a", Generation: d.Generation,
		Skips: []call.Range{span(3, 0, 1)}}, model.InvalidArgument, "")
}

// A leader that was replaced without knowing would hand out again what the new
// one saw acked: it answers only once it knows that it still leads.
func TestDeliveryWaitsForReadIndex(t *testing.T) {
	b := newBench(t, 1)
	g := b.grant("a", 0)
	ref := b.Call(&call.Deliver{Target: target(), Member: "a", Generation: g.Generation,
		Ranges: []call.Range{span(0, 0, 5)}})
	if _, ok := b.Answers[ref]; ok {
		t.Fatal("answered from memory")
	}
	b.StepDown()
	if a := b.Answers[ref]; a.Err == nil || a.Err.Reason != model.ReasonNotLeader {
		t.Fatalf("%+v", a)
	}
}

// A deposed leader's memory decides nothing: what it would refuse, its successor may
// take, or have taken.
func TestADeposedLeaderRefusesNothing(t *testing.T) {
	beyond, elsewhere := inPartition(0, 9), inPartition(7, 1)
	for name, req := range map[string]call.Request{
		"ack beyond what it delivered": &call.AckCursors{Target: target(), Member: "a", Generation: 2, UpTo: beyond},
		"ack of an unknown partition":  &call.AckCursors{Target: target(), Member: "a", Generation: 2, UpTo: elsewhere},
		"nack":                         &call.NackCursors{Target: target(), Member: "a", Generation: 2, Offsets: beyond},
		"pull out of turn":             &call.Grant{Target: target(), Member: "a", PullSequence: 9},
		"heartbeat":                    &call.Heartbeat{Target: target(), Member: "a"},
		"heartbeat of who left":        &call.Heartbeat{Target: target(), Member: "b"},
		"extension of who left":        &call.ExtendLeases{Target: target(), Member: "b", Offsets: inPartition(0, 1)},
		"leave of who left":            &call.Leave{Target: target(), Member: "b"},
		"seek of an unknown partition": &call.MoveCursors{Target: target(), To: elsewhere},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, 1)
			b.pull("a", 3, 5)
			ref := b.Call(req)
			if a, ok := b.Answers[ref]; ok {
				t.Fatalf("answered from memory: %+v", a)
			}
			b.StepDown()
			if a := b.Answers[ref]; a.Err == nil || a.Err.Reason != model.ReasonNotLeader {
				t.Fatalf("%+v", a)
			}
		})
	}
}

func inPartition(p model.Partition, o model.Offset) []call.PartitionOffset {
	return []call.PartitionOffset{{Partition: p, Offset: o}}
}
