package core

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// What retention drops on a full disk goes at once and not with the next regular
// checkpoint, which may be a minute off.
func TestAFullDiskDoesNotWaitForTheNextCheckpoint(t *testing.T) {
	r := newRig(t, 1, Limits{SegmentBytes: 2000, FreeLow: 100, FreeHigh: 200})
	r.startAll()
	n := r.nodes["n1"]
	r.createTopic("orders", 1, 1)
	for i := range 20 {
		r.publish("n1", "orders", fmt.Sprint(i)+strings.Repeat("x", 1000))
	}
	r.checkpoint(n)
	n.step(DiskSpace{Free: 50})
	said := strings.Join(n.notes, "\n")
	for _, part := range []string{"(50 bytes free; see --disk-low", "fall behind", "enlarge the disk"} {
		if !strings.Contains(said, part) {
			t.Fatalf("%q is not in %q", part, said)
		}
	}
	if _, err := r.call("n1", &call.Admin{Request: &call.UpdateTopic{Name: "orders",
		Settings: model.TopicSettings{RetentionBytes: 1000}}}); err != nil {
		t.Fatal(err)
	}
	r.until("the log's start to move", func() bool {
		for len(n.pending) > 0 {
			n.sync()
			n.manifest()
		}
		return n.machine().LogStart() > 0
	})
	moved := r.now
	r.until("a checkpoint", func() bool { return len(n.pending) > 0 })
	if waited := r.now.Sub(moved); waited > 5*time.Second {
		t.Fatalf("the checkpoint that lets the files go came after %v", waited)
	}
}

// What waits for the journal has a bound over all groups: beyond it nothing is taken that
// would have to be written, and what needs no write goes on.
func TestWhatWaitsForTheJournalIsBounded(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "a")
	for _, id := range r.names {
		n := r.nodes[id]
		if n.s.journal.waiting != 0 {
			t.Errorf("%s counts %d bytes under way with none", id, n.s.journal.waiting)
		}
		n.s.journal.waiting = journalQueueBytes + 1
		m := n.s.byGroup[firstPartition]
		entries := &pb.Message{Type: pb.MsgApp.Enum(), Entries: []*pb.Entry{{}}}
		vote, beat := &pb.Message{Type: pb.MsgVote.Enum()}, &pb.Message{Type: pb.MsgHeartbeat.Enum()}
		if !n.s.disks.overfull(m, entries) || !n.s.disks.overfull(m, vote) ||
			n.s.disks.overfull(m, beat) || m.Propose([]byte("x")) {
			t.Errorf("%s takes what would have to be written, or no heartbeat", id)
		}
		n.s.journal.waiting = 0
	}
	r.publish("n1", "orders", "b")
}

// A partition whose leader's disk is full takes messages all the same, from a replica with room.
func TestAFullDiskLeadsNothingForLong(t *testing.T) {
	r := newRig(t, 3, Limits{FreeLow: 100, FreeHigh: 200})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "a")
	leader := func() *rigNode {
		for _, id := range r.names {
			if m := r.nodes[id].s.byGroup[firstPartition]; m != nil && m.r.Leading() {
				return r.nodes[id]
			}
		}
		return nil
	}
	full := leader()
	full.step(DiskSpace{Free: 50})
	r.until("another leader", func() bool {
		return !full.s.byGroup[firstPartition].r.Leading() && leader() != nil
	})
	r.publish("n1", "orders", "b")
	r.run(2 * balanceAfter)
	if leader() == full {
		t.Fatal("it leads again, with its disk still full")
	}
	full.step(DiskSpace{Free: 50_000})
	r.until("it to lead again", func() bool { return leader() == full })
}

// A redrive and a release of scheduled messages put their batches into a command.
func TestTheBatchesOfACommandNeedDiskSpace(t *testing.T) {
	const low, payloadBytes = 64 << 10, 30 << 10
	for _, fullNodes := range []int{1, 3} {
		r := newRig(t, 3, Limits{FreeLow: low, FreeHigh: 2 * low})
		r.startAll()
		r.createTopic("orders", 1, 3)
		r.publish("n1", "orders", "a")
		leader := r.waitForLeader(firstPartition)
		full := append(r.otherNodes(leader.s.cfg.Self), leader.s.cfg.Self)[:fullNodes]
		for _, id := range full {
			r.nodes[id].step(DiskSpace{Free: low + payloadBytes})
		}
		r.run(time.Second)

		m := leader.s.byGroup[firstPartition]
		large := batch.Encode([]batch.Message{{Payload: make([]byte, payloadBytes)}}, batch.Options{})
		transfer := &call.Transfer{Offsets: []model.Offset{0},
			Batches: []call.Outgoing{{Topic: m.g.group.Topic, Batch: large}}}
		var refusal *model.Error
		m.AskThen(firstPartition, transfer, func(_ call.Response, err *model.Error) { refusal = err })
		r.run(time.Second)

		isRefused := refusal != nil && refusal.Reason == model.ReasonDiskFull
		if isRefused != (fullNodes == 3) {
			t.Errorf("with %d full disks, the transfer ends with %v", fullNodes, refusal)
		}
		for _, id := range full {
			if !r.nodes[id].machine().Outbox().Open.Contains(0) {
				t.Errorf("with %d full disks, %s has stored the transfer", fullNodes, id)
			}
		}
	}
}
