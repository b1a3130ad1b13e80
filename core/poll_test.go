package core

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// pollOf returns a poll of the topic orders with an offset for each partition.
func pollOf(wait time.Duration, offsets ...model.Offset) *call.LocatePartitions {
	c := &call.LocatePartitions{Poll: true, Wait: wait}
	for p, offset := range offsets {
		c.Positions = append(c.Positions, call.Position{Topic: "orders", Partition: model.Partition(p),
			Locate: call.Locate{Where: model.Start{Kind: model.StartLatest}, Offset: offset}})
	}
	return c
}

func (r *rig) awaitPoll(n *rigNode, id uint64) []call.LocatedPosition {
	r.until("the poll to end", func() bool { _, ok := n.replies[id]; return ok })
	if err := n.replies[id].Err; err != nil {
		r.t.Fatal(err)
	}
	return n.replies[id].Result.(*call.LocatePartitionsResult).Positions
}

func TestAPollCostsWhatChanged(t *testing.T) {
	allocations := map[uint32]float64{}
	for _, partitions := range []uint32{4, 100} {
		r := newRig(t, 1, Limits{})
		r.startAll()
		r.createTopic("orders", partitions, 1)
		r.run(2 * time.Second)
		n, poll := r.nodes["n1"], pollOf(time.Minute, make([]model.Offset, partitions)...)
		topic, _ := n.s.Catalog().Topic("orders")
		for i := range poll.Positions {
			poll.Positions[i].Known.Topic = topic.ID
		}
		allocations[partitions] = testing.AllocsPerRun(20, func() {
			n.s.Step(r.instant(), Request{ID: 1, Deadline: r.now.Add(time.Hour), Call: poll})
			n.s.Step(r.instant(), Cancel{ID: 1})
		})

		n.step(Request{ID: 1, Deadline: r.now.Add(time.Hour), Call: poll})
		if calls := len(n.s.calls.refs); calls > 0 {
			t.Errorf("the poll has made %d calls", calls)
		}
		r.publish("n1", "orders", "first")
		if got := r.awaitPoll(n, 1); len(got) != 1 || got[0].HighWatermark != 1 {
			t.Errorf("got %+v", got)
		}
	}
	if allocations[100] > allocations[4] {
		t.Errorf("allocations by partition count: %v", allocations)
	}
}

func TestAPollAtALeaderThatIsCutOff(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "first")
	topic, _ := r.nodes["n1"].s.Catalog().Topic("orders")
	leader, _ := r.nodes["n1"].s.Replica(topic.Partitions[0]).LeaderNode()
	n := r.nodes[leader]
	r.cut = func(from, to model.NodeID) bool { return from == leader || to == leader }
	cutAt := r.now

	// The second consumer may have read from a new leader. The old one's end would make it reset its offset.
	n.step(Request{ID: 1, Deadline: r.now.Add(time.Hour), Call: pollOf(time.Minute, 1)})
	n.step(Request{ID: 2, Deadline: r.now.Add(time.Hour), Call: pollOf(0, 2)})
	for id := range uint64(2) {
		if got := r.awaitPoll(n, id+1)[0]; got.Err == nil || got.Err.Reason != model.ReasonNoLeader {
			t.Errorf("poll %d got %+v, %v", id+1, got.Located, got.Err)
		}
	}
	if took := r.now.Sub(cutAt); took > 10*time.Second {
		t.Errorf("the polls failed after %v", took)
	}
}
