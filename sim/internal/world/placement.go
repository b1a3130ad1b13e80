package world

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

const (
	probeNodeFailed   = "node declared failed"
	probeRepaired     = "replica of a failed node replaced"
	probeVoteRemoved  = "metadata voter demoted"
	probeGroupShrinks = "surplus replica removed"
	probeMoveCanceled = "move canceled"
)

var placementProbes = []string{probeNodeFailed, probeRepaired, probeVoteRemoved, probeGroupShrinks, probeMoveCanceled}

// maxMovesPerCause allows a group to replace each of five replicas twice.
const maxMovesPerCause = 10

// Placement checks each new version of the catalog against the one before.
type Placement struct {
	Moves int // replicas copied to another node

	cluster, version uint64
	nodes            map[model.NodeID]*model.Node
	groups           map[model.GroupID]*model.Group
	downSince        map[model.NodeID]time.Duration
	causes           string                // all that justifies moves; brief outages do not
	moves            map[model.GroupID]int // since causes last changed
	requested        []call.MovePartition  // manual moves that were sent and have not been seen to start
}

// recordRequest remembers a manual move.
func (p *Placement) recordRequest(c call.Client) {
	if admin, ok := c.(*call.Admin); ok {
		if move, ok := admin.Request.(*call.MovePartition); ok {
			p.requested = append(p.requested, *move)
		}
	}
}

// takeManual reports whether an operator started the group's change. The pin alone does not show it:
// one step can apply both a move and the request that removes its pin.
func (p *Placement) takeManual(cat call.Catalog, g *model.Group, severalEntries bool) bool {
	from, _ := g.Member(g.Change.Remove)
	t, ok := cat.TopicByID(g.Topic)
	if !ok {
		return g.Pinned
	}
	i := slices.Index(p.requested,
		call.MovePartition{Topic: t.Name, Partition: g.Partition, From: from.Node, To: g.Change.Add.Node})
	if i >= 0 {
		p.requested = slices.Delete(p.requested, i, i+1)
	}
	return g.Pinned || i >= 0 && severalEntries
}

func (n *Node) placement() core.Placement {
	o := &n.World.Opts.Operator.Placement
	p := core.Placement{RepairAfter: o.RepairAfter, CopyRate: o.CopyRate}
	if o.Racks > 0 {
		p.Rack = fmt.Sprint("r", n.Index%o.Racks+1)
	}
	return p
}

// reconciles reports whether the reconciler decides placement.
func (w *World) reconciles() bool {
	return w.Opts.Operator.Placement.RepairAfter > 0
}

func (w *World) checkPlacement(cluster uint64, cat call.Catalog) {
	p := &w.Placement
	if p.cluster != cluster {
		*p = Placement{cluster: cluster, nodes: map[model.NodeID]*model.Node{}, groups: map[model.GroupID]*model.Group{},
			downSince: map[model.NodeID]time.Duration{}, moves: map[model.GroupID]int{}}
	}
	if cat.Version() <= p.version || !w.reconciles() {
		return
	}
	severalEntries := cat.Version() > p.version+1
	p.version = cat.Version()
	var causes []byte
	for _, g := range cat.Groups() {
		if old := p.groups[g.ID]; old == nil && !severalEntries {
			w.checkNewGroup(cat, g)
		} else if old != nil && old.Change != g.Change {
			w.checkFinishedChange(old, g)
			w.checkStartedChange(old, g, p.takeManual(cat, g, severalEntries))
		}
		if p.groups[g.ID] = g; g.Pinned {
			causes = fmt.Append(causes, g.Replicas)
		}
	}
	for _, n := range cat.Nodes() {
		w.checkHealth(cat, p.nodes[n.ID], n)
		p.nodes[n.ID] = n
		causes = fmt.Append(causes, n.Disk, n.Draining, n.Leaving, n.Full, n.Health == model.NodeFailed)
		causes = fmt.Append(causes, n.Weight, n.Crowded)
	}
	if slices.ContainsFunc(w.Nodes, func(n *Node) bool { return n.Harm.Capacity > 0 || n.Harm.Filled }) {
		for _, g := range cat.Groups() { // on small disks, a few messages change the shares
			if leader := w.LeaderOf(g.ID); leader != nil {
				causes = fmt.Append(causes, " ", leader.ReplicaBytes(g.ID))
			}
		}
	}
	for _, t := range cat.Topics() {
		causes = fmt.Append(causes, t.ID, len(t.Partitions), t.Settings.Replicas)
	}
	if p.causes != string(causes) {
		p.causes = string(causes)
		clear(p.moves)
	}
}

func (w *World) checkHealth(cat call.Catalog, old, n *model.Node) {
	switch {
	case isDeclaredLost(cat, n.Disk):
	case old == nil || old.Health == model.NodeUp:
		w.Placement.downSince[n.ID] = w.Loop.Now
	case old.Health != model.NodeFailed && n.Health == model.NodeFailed:
		w.Probe(probeNodeFailed)
		// Clocks drift by less than 2%.
		if d, want := w.Loop.Now-w.Placement.downSince[n.ID], w.Opts.Operator.Placement.RepairAfter; d < want-want/50 {
			w.Violate("bounded moves", "%s was declared failed after %v instead of %v", n.ID, d, want)
		}
	}
}

// reachable uses the previous catalog, on which the reconciler based its decision.
func (p *Placement) reachable(r model.Replica) bool {
	return p.nodes[r.Node] == nil || p.nodes[r.Node].Health == model.NodeUp
}

func (w *World) checkStartedChange(old, g *model.Group, manual bool) {
	p, c := &w.Placement, g.Change
	if c.Canceled {
		w.Probe(probeMoveCanceled)
	}
	if c.ID == 0 || old.Change.ID != 0 || c.Removed {
		return
	}
	from, removes := g.Member(c.Remove)
	switch {
	case g.ChangesVote() && c.Add.Learner:
		w.Probe(probeVoteRemoved)
		from = c.Add
	case removes && c.Add.ID == 0 && !from.Learner:
		w.Probe(probeGroupShrinks)
	default:
		if g.Kind != model.GroupMeta && !manual && from.Node != c.Add.Node && !p.reachable(c.Add) {
			w.Violate("reachable target", "group %d starts a move to %s, which is unreachable", g.ID, c.Add.Node)
		}
		return
	}
	for _, r := range g.Replicas {
		if !r.Learner && !p.reachable(r) && p.reachable(from) && p.nodes[from.Node].Disk == from.Disk {
			w.Violate("healthy replicas kept", "group %d drops its voter on %s while %s is unreachable", g.ID, from.Node, r.Node)
		}
	}
}

func (w *World) checkFinishedChange(old, g *model.Group) {
	p, add := &w.Placement, old.Change.Add
	from, replaced := old.Member(old.Change.Remove)
	if add.ID == 0 || !slices.Contains(g.Replicas, add) || from.Node == add.Node {
		return
	}
	if p.moves[g.ID]++; p.moves[g.ID] > maxMovesPerCause {
		w.Violate("bounded moves", "group %d moved %d times without a new cause", g.ID, p.moves[g.ID])
	}
	if g.Kind == model.GroupMeta {
		return
	}
	p.Moves++
	if replaced && p.nodes[from.Node].Health == model.NodeFailed {
		w.Probe(probeRepaired)
	}
	if n := w.Node(add.Node); n.Up && !n.Harm.Damaged && n.Host.Disk() == add.Disk && g.Change.ID == 0 {
		if r := n.Host.Shard().Replica(g.ID); r == nil || r.View().Last == 0 {
			w.Violate("healthy replicas kept", "group %d finished a move to %s, which has no data yet", g.ID, add.Node)
		}
	}
}

// Unbalanced says how the placement on the running nodes differs from the desired one, or returns "".
// It does not rely on the reconciler's own view of that.
func (w *World) Unbalanced() string {
	cat, why := w.Catalog()
	if why != "" || !w.reconciles() {
		return why
	}
	racks, replicas := map[model.NodeID]string{}, map[model.NodeID]int{}
	finiteDisks := false // their sizes and shares come before the counts
	for _, n := range cat.Nodes() {
		if at := w.Node(n.ID); at.Up && !n.Draining && !n.Leaving {
			racks[n.ID], replicas[n.ID] = at.placement().Rack, 0
			finiteDisks = finiteDisks || at.Harm.Capacity > 0 || at.Disk.Limited()
		}
	}
	rackCount := len(slices.Compact(slices.Sorted(maps.Values(racks))))
	even := w.Opts.Operator.Placement.Racks == 0 && !finiteDisks
	for _, g := range cat.Groups() {
		if id, hidden := model.OwnerGroup(cat, g.Topic, g.Partition); hidden {
			if owner, _ := cat.Group(id); !slices.Equal(nodesOf(g), nodesOf(owner)) {
				return fmt.Sprintf("unbalanced: group %d is on %v, and its owner on %v", g.ID, nodesOf(g), nodesOf(owner))
			}
			continue
		}
		used, size := map[string]bool{}, Voters(g)
		for _, r := range g.Replicas {
			rack, usable := racks[r.Node]
			if r.Learner {
				continue
			} else if !usable {
				return fmt.Sprintf("unbalanced: group %d still has a voter on %s", g.ID, r.Node)
			}
			if used[rack] = true; g.Kind == model.GroupPartition {
				replicas[r.Node]++
			}
		}
		if t, ok := cat.TopicByID(g.Topic); ok && size != int(t.Settings.Replicas) || !ok && size < 3 && len(racks) >= 3 {
			return fmt.Sprintf("unbalanced: group %d has %d voters", g.ID, size)
		}
		if even = even && !g.Pinned; !g.Pinned && len(used) < min(size, rackCount) {
			return fmt.Sprintf("unbalanced: group %d is in %d of %d racks", g.ID, len(used), rackCount)
		}
	}
	if counts := slices.Sorted(maps.Values(replicas)); even && counts[len(counts)-1]-counts[0] > 1 {
		return fmt.Sprint("unbalanced: replicas per node: ", counts)
	}
	if moves := w.LeaderOf(model.MetaGroup).Host.Shard().Rebalance().Plan.Moves; len(moves) > 0 {
		return fmt.Sprintf("unbalanced: %d moves are left, such as %+v", len(moves), moves[0])
	}
	return ""
}

// ReplicaBytes returns the size of a running node's replica of a partition, or 0.
func (n *Node) ReplicaBytes(g model.GroupID) uint64 {
	if r := n.Host.Shard().Replica(g); r != nil {
		if m, ok := r.Machine().(*partition.Machine); ok {
			return m.Usage().LocalBytes
		}
	}
	return 0
}

func nodesOf(g *model.Group) (nodes []model.NodeID) {
	for _, r := range g.Replicas {
		nodes = append(nodes, r.Node)
	}
	slices.Sort(nodes)
	return nodes
}
