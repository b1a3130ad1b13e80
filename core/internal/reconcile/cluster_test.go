package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/reconcile"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	repairAfter    = time.Minute
	partitionBytes = 100
)

// cluster runs a reconciler against the real metadata state machine. A move takes a second.
type cluster struct {
	warnings string // that the reconciler has logged
	group.Offline
	t          rapid.TB
	machine    *meta.Machine
	cat        call.Catalog
	reconciler *reconcile.Reconciler
	now        model.Mono
	proposal   []byte
	err        *model.Error

	racks    []string // assigned to the nodes in turn
	down     []model.NodeID
	lagging  []model.NodeID
	capacity map[model.NodeID]int // bytes; absent: unlimited
	stalled  bool                 // moves do not finish
	copies   int                  // partition replicas that the reconciler started to copy

	disks *disks // nil: every partition has partitionBytes, and no node reports its capacity
}

func (c *cluster) Leading() bool                                        { return true }
func (c *cluster) Propose(data []byte) bool                             { c.proposal = data; return true }
func (c *cluster) Reply(_ group.Ref, _ call.Response, err *model.Error) { c.err = err }

func testNode(i int) model.Node {
	return model.Node{ID: model.NodeID(fmt.Sprintf("n%02d", i+1)), Disk: model.DiskID(i + 1)}
}

func newCluster(t rapid.TB, nodes, partitions int, racks ...string) *cluster {
	c := newEmptyCluster(t, nodes, racks)
	c.run(time.Second)
	c.must(&call.CreateTopic{Name: "orders", Partitions: uint32(partitions)})
	c.run(30 * time.Second)
	return c
}

func newEmptyCluster(t rapid.TB, nodes int, racks []string) *cluster {
	f := meta.Founding{Cluster: 1, Coordinators: 2, Version: compat.Floor}
	for i := range nodes {
		f.Nodes = append(f.Nodes, testNode(i))
	}
	c := &cluster{t: t, machine: meta.New(f), racks: racks}
	c.reconciler = reconcile.New(repairAfter, t.Logf, func(format string, args ...any) {
		t.Logf(format, args...)
		c.warnings += fmt.Sprintf(format+"\n", args...)
	})
	c.cat = c.machine.Catalog()
	return c
}

func (c *cluster) try(req call.Request) *model.Error {
	c.err = nil
	if c.machine.Handle(c, 1, req); c.err == nil {
		c.machine.Apply(c, group.Entry{Index: c.cat.Version() + 1, Data: c.proposal})
	}
	return c.err
}

func (c *cluster) must(req call.Request) {
	c.t.Helper()
	if err := c.try(req); err != nil {
		c.t.Fatalf("%T: %v", req, err)
	}
}

func (c *cluster) join(count int) {
	for range count {
		n := testNode(len(c.cat.Nodes()))
		for c.try(&call.JoinNode{Node: n.ID, Disk: n.Disk}) != nil {
			c.run(time.Second)
		}
	}
}

func (c *cluster) up(r model.Replica) bool { return !slices.Contains(c.down, r.Node) }

func (c *cluster) run(d time.Duration) {
	for range d / time.Second {
		c.now = c.now.Add(time.Second)
		c.finishMoves()
		c.reconciler.Observe(c.now, c.cat)
		c.report()
		cmd := c.reconciler.Next(c.probe)
		if cmd == nil {
			continue
		}
		if c.disks != nil {
			c.checkMoves(cmd.Moves)
		}
		c.must(cmd)
		for _, m := range cmd.Moves {
			if m.To != "" && !m.Leader && m.Group >= model.FirstPartitionGroup {
				c.copies++
			}
		}
	}
	if err := c.machine.Restore(c.machine.Snapshot()); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) probe(n *model.Node) (up, full bool) {
	return !slices.Contains(c.down, n.ID), c.disks != nil && c.disks.of(n.ID).full
}

func (c *cluster) finishMoves() {
	incoming := map[model.NodeID]int{}
	for _, g := range c.cat.Groups() {
		if to := g.Change.Add.Node; to != "" && g.Kind != model.GroupMeta {
			if incoming[to]++; incoming[to] > reconcile.MaxIncoming {
				c.t.Fatalf("%d moves to %s at once", incoming[to], to)
			}
		}
		if c.disks != nil && !c.disks.advanceCopy(c.now, g) {
			continue
		}
		if ch := g.Change; ch.ID != 0 && !c.stalled && (ch.Canceled || ch.Add.Learner || c.up(ch.Add)) {
			c.must(&call.ReportChange{Group: g.ID, Change: ch.ID, GivenUp: ch.Canceled})
		}
	}
}

func (c *cluster) report() {
	leads := map[model.NodeID][]call.GroupReport{}
	for _, g := range c.cat.Groups() {
		if g.GoesOnWithout(0, c.up) {
			leader := g.Replicas[slices.IndexFunc(g.Replicas, c.up)].Node
			r := call.GroupReport{Group: g.ID, Lagging: c.lagging, Bytes: uint64(min(g.Topic, 1)) * partitionBytes}
			if c.disks != nil {
				r.Bytes = c.disks.sizes[g.ID]
			}
			if c.disks == nil || !c.disks.electing[g.ID] {
				leads[leader] = append(leads[leader], r)
			}
		}
	}
	for i, n := range c.cat.Nodes() {
		r := &call.NodeReport{Node: n.ID, Disk: n.Disk, SpareBytes: 1 << 40, Leads: leads[n.ID]}
		if bytes, ok := c.capacity[n.ID]; ok {
			r.SpareBytes = uint64(max(0, bytes-partitionBytes*c.voters(model.GroupPartition)[i]))
		}
		if c.disks != nil {
			c.measureDisk(r)
		}
		if len(c.racks) > 0 {
			r.Rack = c.racks[i%len(c.racks)]
		}
		if !slices.Contains(c.down, n.ID) {
			c.reconciler.Report(c.now, r)
		}
	}
}

// count returns, for each node, the voters among the first replicas of each group.
func (c *cluster) count(kind model.GroupKind, first int) []int {
	counts := make([]int, len(c.cat.Nodes()))
	for _, g := range c.cat.Groups() {
		for i, r := range g.Replicas {
			if g.Kind == kind && !r.Learner && i < first {
				counts[r.Disk-1]++
			}
		}
	}
	return counts
}

func (c *cluster) voters(kind model.GroupKind) []int { return c.count(kind, meta.MaxNodes) }

func (c *cluster) expect(kind model.GroupKind, want ...int) {
	c.t.Helper()
	if got := c.voters(kind); !slices.Equal(got, want) {
		c.t.Fatalf("voters per node: %v, want %v; plan: %+v", got, want, c.reconciler.Status())
	}
}

func (c *cluster) expectBlocked(text string) {
	c.t.Helper()
	moves := c.reconciler.Status().Moves
	if !slices.ContainsFunc(moves, func(m call.MoveStatus) bool {
		return m.State == call.MoveBlocked && strings.Contains(m.Blocker, text)
	}) {
		c.t.Fatalf("no move is blocked by %q: %+v", text, moves)
	}
}

func resize(replicas uint32) call.Request {
	return &call.ResizeTopic{UpdateTopic: call.UpdateTopic{Name: "orders",
		Settings: model.TopicSettings{Replicas: replicas}}}
}
