package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// withLargeBatches starts a cluster whose journals refer to all of the topic's batches.
func withLargeBatches(t *testing.T, nodes int) (c *cluster, payloads []string) {
	t.Helper()
	c = newCluster(t, nodes, core.Limits{StraightBytes: 1})
	c.createTopic("orders", 1, uint32(nodes))
	for i := range 10 {
		payloads = append(payloads, fmt.Sprint("message ", i))
		c.publish("n1", "orders", "k", payloads[i])
	}
	c.pass(2 * time.Second)
	return c, payloads
}

func TestBatchesThatTheJournalRefersToAreRepaired(t *testing.T) {
	for name, fault := range map[string]func(d *simdisk.Disk, file string) error{
		"flipped":    func(d *simdisk.Disk, file string) error { return d.FlipBit(file, 8*90) },
		"truncated":  func(d *simdisk.Disk, file string) error { return d.Replace(file, d.Bytes(file)[:500]) },
		"deleted":    func(d *simdisk.Disk, file string) error { return d.Delete(file) },
		"unreadable": func(d *simdisk.Disk, file string) error { return d.MakeUnreadable(file, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			c, want := withLargeBatches(t, 3)
			id := c.leader()
			d, file := c.nodes[id].disk, c.segmentsOf(id, ".active")[0]
			for _, n := range c.names {
				c.crash(n)
			}
			c.ok(fault(d, file))
			if r := verify(t, d.Clone()); len(r.Findings) == 0 {
				t.Error("the offline check finds nothing")
			}
			c.start(id)
			c.pass(3 * time.Second) // a checkpoint saves the damaged state
			for _, n := range c.names {
				if n != id {
					c.start(n)
				}
			}
			if got := c.fetchAll(id, "orders", 0); !slices.Equal(got, want) {
				t.Fatalf("read %q", got)
			}
			c.pass(10 * time.Second)
			if l := c.load(id); l.Repaired == 0 || l.DamagedRanges > 0 || !c.noted(file) {
				t.Fatalf("%+v, %q", l, c.notes)
			}
			if r := verify(t, d.Clone()); len(r.Findings) > 0 || r.Batches != len(want) {
				t.Errorf("after the repair: %+v", r)
			}
		})
	}
}

func TestALostBatchWithoutACopyIsReportedByItsOffset(t *testing.T) {
	c, _ := withLargeBatches(t, 1)
	c.crash("n1")
	c.flip("n1", c.segmentsOf("n1", ".active")[0], 8*90)
	c.start("n1")
	_, err := c.call("n1", &call.Fetch{Topic: "orders"})
	if err == nil || err.Code != model.DataLoss || !strings.Contains(err.Message, "offsets 0 to 0") {
		t.Fatalf("a read of the lost batch: %v", err)
	}
	must[*call.FetchResult](t)(c.call("n1", &call.Fetch{Topic: "orders", Offset: 1}))
	if r := c.publish("n1", "orders", "k", "later"); r.Offset != 10 {
		t.Errorf("the next message got %+v", r)
	}
}

// loseUncommittedBatch crashes all nodes. Only the leader id has the last two batches, and the first is damaged.
func loseUncommittedBatch(c *cluster, id model.NodeID) {
	for _, n := range c.names {
		if n != id {
			c.crash(n)
		}
	}
	d, file := c.nodes[id].disk, c.segmentsOf(id, ".active")[0]
	end := len(d.Bytes(file))
	for i := range uint64(2) { // the second record shows that the first was durable
		c.nodes[id].host.Step(core.Request{ID: 1<<40 + i, Deadline: c.now.Add(time.Minute), Call: &call.Publish{
			Topic: "orders", Messages: []batch.Message{{Key: []byte("k"), Payload: []byte("never acknowledged")}}}})
		c.pass(50 * time.Millisecond)
	}
	c.crash(id)
	c.ok(d.FlipBit(file, int64(8*(end+90))))
}

// The old leader has the longest log, and campaigns first. If it won, it would commit the batch that it has lost.
func TestALostBatchThatOnlyTheLeaderHadIsDiscarded(t *testing.T) {
	c, want := withLargeBatches(t, 3)
	id := c.leader()
	loseUncommittedBatch(c, id)
	for _, n := range c.names {
		c.start(n)
	}
	if got := c.fetchAll(id, "orders", 0); !slices.Equal(got, want) || !c.noted("refers to damaged batches") {
		t.Fatalf("read %q; the log has %q", got, c.notes)
	}
}

// Only the old leader can be elected, since its log is longer than that of the one other running node.
func TestANodeWithALostBatchLeadsAfterFiveMinutesIfNoOtherCan(t *testing.T) {
	c, want := withLargeBatches(t, 3)
	id := c.leader()
	others := slices.DeleteFunc(slices.Clone(c.names), func(n model.NodeID) bool { return n == id })
	loseUncommittedBatch(c, id)
	c.start(id)
	c.start(others[0])
	fetch := &call.Fetch{Topic: "orders", MaxMessages: uint32(len(want))}
	start := c.now
	for c.now.Sub(start) < 290*time.Second {
		if _, err := c.call(id, fetch); err == nil {
			t.Fatalf("the partition has a leader after %v", c.now.Sub(start))
		}
		c.pass(20 * time.Second)
	}
	c.pass(20 * time.Second)
	must[*call.FetchResult](t)(c.call(id, fetch))
	if r := c.publish(id, "orders", "k", "later"); int(r.Offset) != len(want)+2 {
		t.Errorf("the next message got %+v", r)
	}
}
