package core

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// blockedPartition returns a cluster whose leader has accepted a batch that fits on no other disk.
func blockedPartition(t *testing.T, nodes int) (r *rig, leader *rigNode, followers []*rigNode) {
	t.Helper()
	r = newRig(t, nodes, Limits{SegmentBytes: 2000, FreeLow: 1000, FreeHigh: 2000})
	r.startAll()
	r.createTopic("orders", 1, uint32(nodes))
	for range 5 {
		r.publish("n1", "orders", strings.Repeat("x", 1000))
	}
	for _, id := range r.names {
		if n := r.nodes[id]; n.s.byGroup[firstPartition].r.Leading() {
			leader = n
		} else {
			n.step(DiskSpace{Free: 600})
			followers = append(followers, n)
		}
	}
	leader.step(Request{ID: 1, Deadline: r.now.Add(time.Second),
		Call: &call.Publish{Topic: "orders", Messages: []batch.Message{{Payload: make([]byte, 1000)}}}})
	r.run(time.Second)
	if v := leader.s.byGroup[firstPartition].r.View(); v.Last == v.Commit {
		t.Fatal("the leader has no uncommitted batch")
	}
	return r, leader, followers
}

func TestRetentionGetsPastABatchThatNoQuorumHasSpaceFor(t *testing.T) {
	for name, c := range map[string]struct {
		nodes   int
		restart bool
	}{"three nodes": {3, false}, "five nodes": {5, false}, "after a restart": {3, true}} {
		t.Run(name, func(t *testing.T) {
			r, leader, followers := blockedPartition(t, c.nodes)
			if c.restart {
				leader.crash()
				leader.start()
			}
			if _, err := r.call(followers[0].id, &call.Admin{Request: &call.UpdateTopic{Name: "orders",
				Settings: model.TopicSettings{RetentionBytes: 1000}}}); err != nil {
				t.Fatal(err)
			}
			r.until("retention to delete messages", func() bool { return followers[0].machine().LogStart() > 0 })
		})
	}
}

// The other replicas could not elect a leader, and this one still serves reads.
func TestABlockedLeaderStaysIfItHasNoSuccessor(t *testing.T) {
	r, n, followers := blockedPartition(t, 3)
	followers[0].crash()
	leader := n.s.byGroup[firstPartition].r
	since := leader.LeadsSince()
	if r.run(10 * time.Second); !leader.Leading() || leader.LeadsSince() != since {
		t.Error("the leader has stepped down")
	}
}

func TestAPartitionWithALowDiskIsAtRisk(t *testing.T) {
	r := newRig(t, 3, Limits{FreeLow: 100, FreeHigh: 200})
	r.startAll()
	r.createTopic("orders", 1, 3)
	for _, free := range []uint64{50, 5000} {
		r.nodes["n3"].step(DiskSpace{Free: free})
		r.run(2 * time.Second)
		result, err := r.call("n1", &call.GetTopic{Name: "orders"})
		if err != nil {
			t.Fatal(err)
		}
		if atRisk := result.(*call.GetTopicResult).Partitions[0].AtRisk; atRisk != (free < 100) {
			t.Errorf("with %d bytes free, AtRisk is %t", free, atRisk)
		}
	}
}

func TestALeaderRefusesABatchThatItsQuorumHasNoRoomFor(t *testing.T) {
	r := newRig(t, 3, Limits{FreeLow: 1000, FreeHigh: 2000})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "first")
	var followers []*rigNode
	for _, id := range r.names {
		if n := r.nodes[id]; !n.s.byGroup[firstPartition].r.Leading() {
			followers = append(followers, n)
		}
	}
	publish := func(bytes int) *model.Error {
		r.run(2 * time.Second)
		_, err := r.call(followers[1].id,
			&call.Publish{Topic: "orders", Messages: []batch.Message{{Payload: make([]byte, bytes)}}})
		return err
	}
	followers[1].step(DiskSpace{Free: 50_000}) // far from low
	if err := publish(20_000); err != nil {
		t.Fatalf("with room on two disks: %v", err)
	}
	followers[1].step(DiskSpace{Free: 1 << 20})
	followers[0].crash()
	r.run(reachableFor)
	followers[1].step(DiskSpace{Free: 50_000})
	followers[1].step(DiskSpace{Free: 50_000})
	if err := publish(20_000); err == nil || err.Reason != model.ReasonDiskFull {
		t.Fatalf("a batch that fits only on the leader: %v", err)
	}
	if err := publish(1000); err != nil {
		t.Fatalf("a smaller batch after it: %v", err)
	}
}
