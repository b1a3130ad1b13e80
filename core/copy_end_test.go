package core

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/wire"
)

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
			r := newRig(t, 3, Limits{})
			r.startAll()
			r.createTopic("orders", 1, 3)
			r.publish("n1", "orders", "m")
			s := r.nodes["n1"].s
			m := s.byGroup[firstPartition]
			m.copying = &copying{from: "n2", end: 10, msg: &pb.Message{Type: pb.MsgSnap.Enum(), Term: new(uint64(1)),
				Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(m.r.Applied() + 10)}}}}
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
