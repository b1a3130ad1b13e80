package core

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// countPackets returns a counter of the packets that are sent from now on.
func (r *rig) countPackets() *int {
	sent := new(int)
	r.stop = func(_ *rigNode, e Effect) bool {
		if _, ok := e.(Send); ok {
			*sent++
		}
		return false
	}
	return sent
}

// packetsPerPublish publishes one after the other at a partition's leader, and says
// how many packets go between the nodes meanwhile, and what follower has applied
// at the end and a moment later.
func packetsPerPublish(t *testing.T, tell time.Duration, racks bool) (packets float64, lag, later uint64) {
	t.Helper()
	const publishes = 50
	r := newRig(t, 3, Limits{})
	r.cfg.Timing.Tell = tell
	moment := 80 * time.Millisecond // a heartbeat interval
	if racks {
		for id, n := range r.nodes {
			n.rack = "rack-" + string(id)
		}
		r.cfg.Placement.RepairAfter, moment = time.Hour, 10*time.Millisecond // only the reconciler records racks
	}
	r.startAll()
	r.run(5 * time.Second)
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "first")
	r.run(200 * time.Millisecond)
	var leader, follower *rigNode
	var g model.GroupID
	for _, id := range r.names {
		n := r.nodes[id]
		for _, m := range n.s.members {
			switch {
			case m.r.Group().Kind != model.GroupPartition:
			case m.r.Leading():
				leader, g = n, m.id
			default:
				follower = n
			}
		}
	}
	sent := r.countPackets()
	for i := range publishes {
		id := uint64(1_000_000 + i)
		leader.step(Request{ID: id, Deadline: r.now.Add(time.Second), Call: &call.Publish{Topic: "orders",
			Messages: []batch.Message{{Key: []byte("k"), Payload: []byte("m")}}}})
		r.run(time.Millisecond)
		if leader.replies[id].Result == nil {
			t.Fatalf("publish %d has no answer within a moment: %v", i, leader.replies[id].Err)
		}
	}
	packets = float64(*sent) / publishes
	applied := func() uint64 {
		return leader.s.byGroup[g].r.Applied() - follower.s.byGroup[g].r.Applied()
	}
	lag = applied()
	r.run(moment)
	return packets, lag, applied()
}

// Messages for different partitions bring each other's commit notices and the responses to them.
func TestCommitNoticesShareOtherGroupsPackets(t *testing.T) {
	const partitions, publishes = 30, 90
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", partitions, 3)
	r.run(15 * time.Second)
	leader := r.nodes["n1"]
	var led []model.Partition
	for _, m := range leader.s.members {
		if g := m.r.Group(); g.Kind == model.GroupPartition && m.r.Leading() {
			led = append(led, g.Partition)
		}
	}
	sent := r.countPackets()
	for i := range publishes {
		id := uint64(1_000_000 + i)
		leader.step(Request{ID: id, Deadline: r.now.Add(time.Second), Call: &call.Publish{Topic: "orders",
			HasPartition: true, Partition: led[i%len(led)], Messages: []batch.Message{{Payload: []byte("m")}}}})
		r.run(2 * time.Millisecond)
		if leader.replies[id].Result == nil {
			t.Fatalf("publish %d has no response: %v", i, leader.replies[id].Err)
		}
	}
	if packets := float64(*sent) / publishes; packets > 5 {
		t.Errorf("%.1f packets for each publish", packets)
	}
}

// A message that comes alone takes a packet to each follower and one back: that it
// is committed goes with the next message, or a moment later.
func TestWhatIsCommittedGoesWithTheNextEntries(t *testing.T) {
	for _, racks := range []bool{false, true} {
		packets, lag, later := packetsPerPublish(t, 0, racks)
		if packets > 5 || lag == 0 || later != 0 {
			t.Errorf("racks %v: %.1f packets for each publish; a follower is %d entries behind, a moment later %d",
				racks, packets, lag, later)
		}
	}
	if packets, lag, _ := packetsPerPublish(t, -1, false); packets < 7 || lag != 0 {
		t.Errorf("told at once, %.1f packets for each publish; a follower is %d entries behind", packets, lag)
	}
}
