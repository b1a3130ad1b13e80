package core

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// newCopyingReplica returns a replica that has copied the messages of a snapshot up to at, and needs those up to end.
func newCopyingReplica(t *testing.T, at, end model.Offset) (*Shard, *member) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "m")
	s := r.nodes["n1"].s
	m := s.byGroup[firstPartition]
	m.copying = &copying{from: "n2", at: at, end: end, msg: &pb.Message{Type: pb.MsgSnap.Enum(), Term: new(uint64(1)),
		Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(m.r.Applied() + 10)}}}}
	return s, m
}

// A request whose response is lost would otherwise keep the whole replica in memory.
func TestEndedCopyForgetsItsRequest(t *testing.T) {
	for name, end := range map[string]func(*Shard, *member){
		"replica removed": (*Shard).endMember,
		"redirected to a snapshot that is already copied": func(s *Shard, m *member) {
			m.copying.end = m.copying.at
			s.copier.copyMore(m)
			s.copier.segmentDone(SegmentDone{ID: m.copying.sync})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, m := newCopyingReplica(t, 0, 10)
			if s.copier.copyMore(m); len(s.copier.asks) != 1 {
				t.Fatalf("the copy made %d requests, want 1", len(s.copier.asks))
			}
			if end(s, m); len(s.copier.asks) != 0 {
				t.Error("the request outlives the copy")
			}
		})
	}
}

// Copy requests bypass the window of recent request IDs, so a duplicate packet can deliver one twice.
func TestDuplicateCopyRequestEndsWithItsSender(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "m")
	id, _ := r.nodes["n1"].s.Replica(firstPartition).LeaderNode()
	s := r.nodes[id].s
	sender := s.peers.all[0]

	var request wire.Codec
	wire.Uint(&request, new(uint64(copyAsk|1)))
	wire.Uint(&request, new(firstPartition))
	request.Bytes(new(call.Encode(nil, &call.Read{Offset: 1, MaxBytes: 100, Wait: time.Minute})))
	for range 2 {
		s.remoteRequest(sender, &wire.Codec{Buf: request.Buf, Decoding: true}, false)
	}
	if len(s.calls.refs) == 0 {
		t.Fatal("the request is not waiting")
	}
	if s.calls.forgetAsks(sender.node.ID); len(s.calls.refs) > 0 {
		t.Error("a request outlives its sender, whose next process reuses the ID")
	}
}

func TestCopyClosesASegmentThatANewerSnapshotAdds(t *testing.T) {
	s, m := newCopyingReplica(t, 1, 1)
	c := m.copying
	s.copier.copyMore(m)

	c.rolls = append(c.rolls, c.end) // from a snapshot that arrives during the final sync
	s.copier.segmentDone(SegmentDone{ID: c.sync})
	if m.copying == nil {
		t.Fatal("the snapshot was installed without its last roll")
	}
	s.effects = nil
	s.copier.copyMore(m)
	if len(s.effects) == 0 || s.effects[0] != Effect(SegmentRoll{firstPartition, c.end}) {
		t.Fatalf("effects: %v", s.effects)
	}
}

// Without the roll, the replica could delete the closed segment only together with the next one.
func TestCopyClosesTheSegmentBeforeAnEmptyOne(t *testing.T) {
	r := newLapsing(t, Limits{SegmentAge: time.Second})
	n1, n3 := r.nodes["n1"], r.nodes["n3"]
	r.lapse()
	r.run(time.Second)
	end := n1.machine().HighWatermark()
	r.until("the active segment to be empty", func() bool {
		segments := n1.machine().Segments()
		return segments[len(segments)-1].Base == end
	})
	for _, n := range []*rigNode{n1, r.nodes["n2"]} { // so that no earlier snapshot is sent
		n.crash()
		n.start()
	}
	rolled := false
	r.stop = func(n *rigNode, e Effect) bool {
		if roll, ok := e.(SegmentRoll); ok && n == n3 && roll.At == end {
			rolled = true
		}
		return false
	}
	n3.start()
	r.until("n3 to catch up", func() bool { return n3.machine().HighWatermark() == end })
	if !rolled {
		t.Fatalf("n3 has not closed the segment that ends at %d", end)
	}
}
