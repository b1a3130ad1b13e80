package reconcile_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// BenchmarkPlan plans for 200,000 partitions. After a node has joined, the counts are uneven, and otherwise
// only the bytes.
func BenchmarkPlan(b *testing.B) {
	for _, nodes := range []int{4, 90} {
		for _, racks := range [][]string{nil, {"a", "a", "b", "c"}} {
			for _, joined := range []bool{true, false} {
				b.Run(fmt.Sprintf("nodes=%d/racks=%t/joined=%t", nodes, racks != nil, joined), func(b *testing.B) {
					c := newLargeCluster(b, nodes, racks, joined)
					var status call.RebalanceStatus
					for b.Loop() {
						status = c.reconciler.Status()
					}
					b.ReportMetric(float64(status.Queued), "moves")
				})
			}
		}
	}
}

// newLargeCluster has disks that are about half full, and fuller on the first nodes.
func newLargeCluster(b *testing.B, nodes int, racks []string, joined bool) *cluster {
	c := newEmptyCluster(b, nodes, racks)
	c.must(&call.DrainNode{Node: testNode(nodes - 1).ID, Undo: !joined})
	c.run(30 * time.Second)
	for i := range 20 {
		c.must(&call.CreateTopic{Name: fmt.Sprint("t", i), Partitions: 10_000})
	}
	c.must(&call.DrainNode{Node: testNode(nodes - 1).ID, Undo: true})
	leads := map[model.NodeID][]call.GroupReport{}
	var total uint64
	for _, g := range c.cat.Groups() {
		bytes := uint64(g.Topic) * point
		if int(g.Replicas[0].Disk) <= nodes/2 {
			bytes *= 3
		}
		total += 3 * bytes
		leads[g.Replicas[0].Node] = append(leads[g.Replicas[0].Node], call.GroupReport{Group: g.ID, Bytes: bytes})
	}
	capacity := 2 * total / uint64(nodes)
	for _, n := range c.cat.Nodes() {
		c.reconciler.Report(c.now, &call.NodeReport{Node: n.ID, Disk: n.Disk, Rack: n.Rack, Leads: leads[n.ID],
			SpareBytes: capacity / 2, CapacityBytes: capacity})
	}
	c.reconciler.Observe(c.now, c.cat)
	return c
}
