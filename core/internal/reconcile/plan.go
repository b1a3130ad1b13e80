package reconcile

import (
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// plan is a projection of the cluster after the running and planned moves.
type plan struct {
	*Reconciler
	paused      bool
	all         []*node // by name
	byID        map[model.NodeID]*node
	usable      int                           // nodes that are not evacuating
	unreachable int                           // usable nodes that are down
	replicas    [model.GroupPartition + 1]int // by kind
	weights     [model.GroupPartition + 1]int // of the usable nodes, by kind
	votes       *group                        // the metadata group; its members are the voters
	groups      []*group                      // all others

	// See disks.go.
	knowsDisks          bool
	meanShare           float64
	meanLoad, smallLoad float64 // of a replica

	moves   []call.MoveStatus
	starts  []call.Move
	cancels []call.ReportChange
}

type node struct {
	*model.Node
	*observation
	groups                [model.GroupPartition + 1][]*group // by kind
	topics                map[model.TopicID]int              // replicas per topic
	index                 int                                // in plan.all
	neighbors             []bool                             // by index: the two nodes share a partition
	usedBytes, spareBytes uint64
	expectedBytes         uint64 // of the repairs that have not started yet
	incoming, outgoing    int
	delayed               bool // it failed recently; see refillAt

	capacity     float64 // in bytes; 0: unknown
	load         uint64  // of its groups
	smallestLoad uint64  // at most that of any partition that it could give away
	currentBytes uint64  // before the running and planned moves
}

type group struct {
	*model.Group
	members            []*node // the first is the preferred leader
	leader             *node   // nil: no node reports that it leads
	owner              *group  // nil unless this group follows another; see hidden.go
	lagging            []model.NodeID
	bytes, copiedBytes uint64
	load               uint64 // bytes, with those of the groups that follow it
	busy               bool   // a move is running or planned, so further ones have to wait
}

// delay keeps a move from starting. The zero value does not.
type delay struct {
	state call.MoveState
	why   string
}

func blocked(why string) delay { return delay{call.MoveBlocked, why} }

var blockedByPause = blocked("rebalancing is paused")

func (r *Reconciler) plan() *plan {
	p := &plan{Reconciler: r, paused: SettingsOf(r.cat).Paused, byID: map[model.NodeID]*node{}}
	p.load()
	p.reviewChange(p.votes)
	for _, g := range p.groups {
		p.reviewChange(g)
	}
	// Degraded groups get the free copy slots first.
	var healthy []*group
	for _, g := range p.groups {
		if g.degraded() {
			p.repair(g)
		} else {
			healthy = append(healthy, g)
		}
	}
	for _, g := range healthy {
		p.repair(g)
	}
	p.balance()
	p.planVotes()
	return p
}

func (p *plan) load() {
	for _, n := range p.cat.Nodes() {
		v := &node{Node: n, observation: p.nodes[n.ID], topics: map[model.TopicID]int{}, delayed: p.now < p.refillAt(n)}
		v.index, v.neighbors = len(p.all), make([]bool, len(p.cat.Nodes()))
		v.capacity = float64(p.capacityOf(n))
		v.smallestLoad = math.MaxInt64
		p.all, p.byID[n.ID] = append(p.all, v), v
		if !evacuating(n) {
			p.usable++
			p.unreachable += last(!v.up)
			for kind := range p.weights {
				p.weights[kind] += v.weight(model.GroupKind(kind))
			}
		}
	}
	groups := make([]*group, len(p.cat.Groups()))
	byID := make(map[model.GroupID]*group, len(groups))
	for i, g := range p.cat.Groups() {
		groups[i] = &group{Group: g}
		byID[g.ID] = groups[i]
	}
	for _, n := range p.all {
		if n.report == nil || !n.up {
			continue
		}
		n.spareBytes = n.report.SpareBytes
		for _, l := range n.report.Leads {
			if g := byID[l.Group]; g != nil && (g.leader == nil || g.leader.reportedAt < n.reportedAt) {
				g.leader, g.lagging, g.bytes = n, l.Lagging, l.Bytes
			}
		}
		for _, c := range n.report.Copies {
			if g := byID[c.Group]; g != nil {
				g.copiedBytes = c.Bytes
			}
		}
	}
	for _, g := range groups {
		if g.leader == nil {
			g.bytes = p.sizes[g.ID] // during an election, its nodes must not look emptier
		}
		if id, hidden := model.OwnerGroup(p.cat, g.Topic, g.Partition); hidden {
			g.owner = byID[id]
		}
		g.load += g.bytes
		if g.follows() {
			g.owner.load += g.bytes
		}
	}
	for _, g := range groups {
		for _, r := range g.Replicas {
			if n := p.byID[r.Node]; n != nil && !r.Learner {
				g.members = append(g.members, n)
				n.add(g)
				n.currentBytes += g.bytes
				p.replicas[g.Kind] += last(g.owner == nil)
			}
		}
	}
	p.votes, p.groups = groups[0], groups[1:]
	p.measureDisks()
}

// follows reports whether the group's bytes move with its owner.
func (g *group) follows() bool { return g.owner != nil && !g.Pinned }

func (n *node) add(g *group) {
	if g.owner == nil {
		n.groups[g.Kind] = append(n.groups[g.Kind], g)
	}
	n.topics[g.Topic]++
	n.usedBytes += g.bytes
	if !g.follows() {
		n.load += g.load
	}
	if g.Kind == model.GroupPartition {
		if g.owner == nil && !g.Pinned {
			n.smallestLoad = min(n.smallestLoad, g.load)
		}
		for _, m := range g.members {
			n.neighbors[m.index], m.neighbors[n.index] = true, true
		}
	}
}

// newLinks counts the members, apart from except, that share no partition with n yet. Each
// such pair of nodes would add a stream of heartbeats.
func (g *group) newLinks(n, except *node) (count int) {
	for _, m := range g.members {
		if m != except && !n.neighbors[m.index] {
			count++
		}
	}
	return count
}

func (n *node) name() model.NodeID {
	if n == nil {
		return ""
	}
	return n.ID
}

// open reports whether a node can receive replicas.
func (n *node) open() bool { return n.up && !evacuating(n.Node) && n.report != nil && !n.Full }

func (g *group) has(n *node) bool { return slices.Contains(g.members, n) }

// present reports whether a member's node is up and still has the replica's data directory.
func (g *group) present(n *node) bool {
	return n.up && !slices.ContainsFunc(g.Replicas, func(r model.Replica) bool {
		return r.Node == n.ID && r.Disk != n.Disk
	})
}

func (g *group) healthy(n *node) bool { return g.present(n) && !slices.Contains(g.lagging, n.ID) }

func (g *group) degraded() bool {
	return slices.ContainsFunc(g.members, func(n *node) bool { return !g.healthy(n) })
}

// project updates the projection for a move. Either node may be nil.
func (g *group) project(from, to *node) {
	g.busy = true
	if to != nil {
		to.add(g)
		to.spareBytes -= min(to.spareBytes, g.bytes)
		g.members = slices.Insert(g.members, g.position(from), to)
	}
	if g.has(from) {
		i := g.position(from)
		g.members = slices.Delete(g.members, i, i+1)
		if j := slices.Index(from.groups[g.Kind], g); j >= 0 {
			from.groups[g.Kind] = without(from.groups[g.Kind], j)
		}
		from.topics[g.Topic]--
		if !g.follows() {
			from.load -= g.load
		}
	}
}

// without removes an element by shifting those before it, because most moves take one of a node's first groups.
func without(groups []*group, i int) []*group {
	copy(groups[1:i+1], groups[:i])
	return groups[1:]
}

// position returns a member's index, or the end for any other node.
func (g *group) position(n *node) int {
	if i := slices.Index(g.members, n); i >= 0 {
		return i
	}
	return len(g.members)
}

// occupy counts a copy against the limits of its source and target.
func (g *group) occupy(to *node) {
	if to == nil || g.Kind == model.GroupMeta {
		return
	}
	if to.incoming++; g.leader != nil {
		g.leader.outgoing++
	}
}

func (g *group) move(from, to *node) call.Move {
	return call.Move{Group: g.ID, From: from.name(), To: to.name()}
}

// list adds a move to the status.
func (p *plan) list(g *group, m call.Move, reason string, d delay) {
	s := call.MoveStatus{Move: m, Reason: reason, State: d.state, Blocker: d.why}
	if m.To != "" && !m.Leader {
		s.Bytes = g.bytes
	}
	if d.state == call.MoveRunning {
		s.CopiedBytes = min(g.copiedBytes, s.Bytes)
	}
	p.moves = append(p.moves, s)
}

// submit lists a move, and starts it unless something delays it.
func (p *plan) submit(g *group, m call.Move, reason string, d delay) (started bool) {
	if p.paused {
		d = blockedByPause
	}
	if d.state == 0 {
		d.state = call.MoveQueued
		if started = !g.busy && len(p.starts) < maxMoves; started {
			p.starts = append(p.starts, m)
		}
	}
	p.list(g, m, reason, d)
	return started
}

// schedule submits a membership change and adds it to the projection.
func (p *plan) schedule(g *group, from, to *node, reason string, d delay) {
	switch {
	case d.state != 0 || g.Kind == model.GroupMeta:
	case g.leader == nil:
		d = delay{call.MoveQueued, "waiting for the group's leader"}
	case to != nil && (to.incoming >= MaxIncoming || g.leader.outgoing >= maxOutgoing):
		d.state = call.MoveQueued
	}
	if p.submit(g, g.move(from, to), reason, d) {
		g.occupy(to)
	}
	g.project(from, to)
}

// best returns the accepted node with the lowest rank, or nil. Ties go to the first.
func best(nodes []*node, accept func(*node) bool, rankOf func(*node) rank) (found *node) {
	var lowest rank
	for _, n := range nodes {
		if !accept(n) {
			continue
		}
		if r := rankOf(n); found == nil || slices.Compare(r[:], lowest[:]) < 0 {
			found, lowest = n, r
		}
	}
	return found
}

// rank holds criteria, the most important first.
type rank [6]int

// last is a criterion that sorts the nodes for which it holds after the others.
func last(b bool) int {
	if b {
		return 1
	}
	return 0
}
