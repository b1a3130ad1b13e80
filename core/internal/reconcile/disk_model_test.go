package reconcile_test

import (
	"fmt"
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	point       = 1 << 20 // a hundredth of a standard disk, in bytes
	copyPerTick = 2 * point
	deleteAfter = time.Minute // until a removed replica's space is free
)

// disks adds sizes to a cluster. Copies take time, and their sources free the space late.
type disks struct {
	nodes    map[model.NodeID]*disk
	sizes    map[model.GroupID]uint64
	copied   map[model.GroupID]uint64
	electing map[model.GroupID]bool // no leader reports them
	moved    uint64                 // bytes of all moves that have started
}

type disk struct {
	size, foreign uint64
	deletions     []deletion
	full          bool
	capacity      diskspace.Capacity
}

type deletion struct {
	at    model.Mono
	bytes uint64
}

func (d *disks) of(n model.NodeID) *disk {
	if d.nodes[n] == nil {
		d.nodes[n] = &disk{size: 100 * point}
	}
	return d.nodes[n]
}

// newDiskCluster has a node for each disk size, in points.
func newDiskCluster(t rapid.TB, racks []string, points ...uint64) *cluster {
	c := newEmptyCluster(t, len(points), racks)
	c.disks = &disks{
		nodes:    map[model.NodeID]*disk{},
		sizes:    map[model.GroupID]uint64{},
		copied:   map[model.GroupID]uint64{},
		electing: map[model.GroupID]bool{},
	}
	for i, size := range points {
		c.disks.of(testNode(i).ID).size = size * point
	}
	c.run(20 * time.Second)
	return c
}

func (c *cluster) joinWith(points ...uint64) {
	for _, size := range points {
		c.disks.of(testNode(len(c.cat.Nodes())).ID).size = size * point
		c.join(1)
	}
}

// addTopic creates a topic whose partitions all have one size, and returns their groups.
func (c *cluster) addTopic(partitions, replicas int, bytes uint64) []model.GroupID {
	name := fmt.Sprint("t", len(c.cat.Topics()))
	c.must(&call.CreateTopic{Name: name, Partitions: uint32(partitions),
		Settings: model.TopicSettings{Replicas: uint32(replicas)}})
	t, _ := c.cat.Topic(name)
	for _, id := range t.Partitions {
		c.disks.sizes[id] = bytes
	}
	return t.Partitions
}

// advanceCopy reports whether the group's change can end.
func (d *disks) advanceCopy(now model.Mono, g *model.Group) bool {
	if g.Change.ID == 0 {
		return false
	}
	d.copied[g.ID] += copyPerTick
	if d.copied[g.ID] < d.sizes[g.ID] && !g.Change.Canceled {
		return false
	}
	delete(d.copied, g.ID)
	if old, ok := g.Member(g.Change.Remove); ok && !g.Change.Canceled {
		source := d.of(old.Node)
		source.deletions = append(source.deletions, deletion{now.Add(deleteAfter), d.sizes[g.ID]})
	}
	return true
}

func (c *cluster) storedBytes(n model.NodeID) (bytes uint64) {
	for _, g := range c.cat.Groups() {
		if holds(g, n) {
			bytes += c.disks.sizes[g.ID]
		}
	}
	return bytes
}

func holds(g *model.Group, n model.NodeID) bool {
	return slices.ContainsFunc(g.Replicas, func(r model.Replica) bool { return r.Node == n })
}

func (c *cluster) measureDisk(r *call.NodeReport) {
	d := c.disks.of(r.Node)
	stored := c.storedBytes(r.Node)
	for _, g := range c.cat.Groups() {
		if g.Change.Add.Node == r.Node {
			stored += c.disks.copied[g.ID]
			r.Copies = append(r.Copies, call.GroupReport{Group: g.ID, Bytes: c.disks.copied[g.ID]})
		}
	}
	used := stored + d.foreign
	d.deletions = slices.DeleteFunc(d.deletions, func(e deletion) bool { return e.at <= c.now })
	for _, e := range d.deletions {
		used += e.bytes
	}
	r.SpareBytes = d.size - min(d.size, used)
	d.full = r.SpareBytes == 0
	d.capacity.Measure(c.now, stored, r.SpareBytes)
	r.CapacityBytes = d.capacity.Bytes()
}

// checkMoves runs the reconciler's audit, which covers racks, pins and limits, and counts the bytes.
func (c *cluster) checkMoves(moves []call.Move) {
	if len(moves) == 0 {
		return
	}
	var report audit.Report
	c.reconciler.Audit(&report)
	if finding := report.Inconsistent + report.Exceeded; finding != "" {
		c.t.Fatal(finding)
	}
	for _, m := range moves {
		if m.To != "" && !m.Leader {
			c.disks.moved += c.disks.sizes[m.Group]
		}
	}
}

// settle runs until nothing has been planned for a few seconds.
func (c *cluster) settle() {
	c.t.Helper()
	for range 200 {
		copies := c.copies
		c.run(4 * time.Second)
		if c.copies == copies && len(c.reconciler.Status().Moves) == 0 {
			return
		}
	}
	c.t.Fatalf("not settled after %d copies: %+v", c.copies, c.reconciler.Status())
}

// shares returns how full each disk is, in percent of the space that other programs leave.
func (c *cluster) shares() (shares []float64) {
	for _, n := range c.cat.Nodes() {
		if d := c.disks.of(n.ID); !n.Draining {
			shares = append(shares, 100*float64(c.storedBytes(n.ID))/float64(d.size-d.foreign))
		}
	}
	return shares
}

func (c *cluster) expectSharesWithin(points float64) {
	c.t.Helper()
	if s := c.shares(); slices.Max(s)-slices.Min(s) > points {
		c.t.Fatalf("shares %.1f differ by more than %v points; replicas: %v", s, points, c.voters(partitions))
	}
}
