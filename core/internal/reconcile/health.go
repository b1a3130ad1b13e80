package reconcile

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	maxSettleTime = 15 * time.Second
	maxFailures   = 7 // limits the refill delay to 64 times repairAfter
)

// Probe returns whether the metadata leader reaches a node now, and whether its disk is nearly full.
type Probe func(*model.Node) (up, full bool)

type observation struct {
	up         bool       // according to the catalog
	outages    uint32     // likewise
	since      model.Mono // when this node first saw that
	suspended  model.Mono // when repair was last seen suspended
	report     *call.NodeReport
	reportedAt model.Mono
}

// settleTime is how long the set of reachable nodes must be unchanged before balancing starts,
// and how long a move waits for a target that may only be restarting.
func (r *Reconciler) settleTime() time.Duration { return min(r.repairAfter, maxSettleTime) }

// refillAt is when a node may receive optional moves again. The delay doubles with each
// failure, which bounds the moves that a flapping node causes.
func (r *Reconciler) refillAt(n *model.Node) model.Mono {
	if n.Failures == 0 {
		return 0
	}
	return r.nodes[n.ID].since.Add(r.repairAfter << (n.Failures - 1))
}

func (r *Reconciler) repairAt(n *model.Node) model.Mono {
	o := r.nodes[n.ID]
	return max(o.since, o.suspended).Add(r.repairAfter)
}

// Observe sets the time and catalog for the calls that follow.
func (r *Reconciler) Observe(now model.Mono, cat call.Catalog) {
	r.now, r.cat, r.suspended = now, cat, suspension(cat.Nodes())
	for _, n := range cat.Nodes() {
		o := r.nodes[n.ID]
		if o == nil {
			o = &observation{since: now}
			r.nodes[n.ID] = o
		}
		if up := n.Health == model.NodeUp; up != o.up || n.Outages != o.outages {
			o.up, o.outages, o.since = up, n.Outages, now
		}
		if r.suspended != "" {
			o.suspended = now // after a large outage, the last nodes get time to return too
		}
		if o.report != nil && (o.report.Disk != n.Disk || now.Sub(o.reportedAt) > reportLifetime) {
			o.report = nil
		}
	}
	if len(r.nodes) > len(cat.Nodes()) {
		maps.DeleteFunc(r.nodes, func(id model.NodeID, _ *observation) bool {
			return !slices.ContainsFunc(cat.Nodes(), func(n *model.Node) bool { return n.ID == id })
		})
	}
}

// suspension says why no further node is declared failed, or returns "". A large outage is more
// likely a network fault than lost disks, and repairing it could overload the remaining nodes.
func suspension(nodes []*model.Node) string {
	var down []*model.Node
	total := 0
	for _, n := range nodes {
		if evacuating(n) {
			continue
		}
		if total++; n.Health == model.NodeUnreachable {
			down = append(down, n)
		}
	}
	oneRack := !slices.ContainsFunc(down, func(n *model.Node) bool { return !sameRack(n, down[0]) })
	if len(down) <= 1 || 3*len(down) <= total || oneRack && 2*len(down) < total {
		return ""
	}
	return fmt.Sprintf("%d of %d nodes are unreachable, so repair is suspended; start them, or drain those that are lost",
		len(down), total)
}

// evacuating reports whether a node's replicas and vote belong elsewhere.
func evacuating(n *model.Node) bool { return n.Draining || n.Leaving || n.Health == model.NodeFailed }

// UpdateNodes returns the command that brings the catalog's node states up to date, or nil.
func (r *Reconciler) UpdateNodes(probe Probe) *call.Reconcile {
	var updates []call.NodeUpdate
	medianCapacity := r.medianCapacity()
	for _, n := range r.cat.Nodes() {
		if s := r.nextState(n, probe, medianCapacity); s != n.NodeState {
			updates = append(updates, call.NodeUpdate{Node: n.ID, State: s})
		}
	}
	if len(updates) == 0 && SettingsOf(r.cat).Active() {
		return nil
	}
	return &call.Reconcile{Nodes: updates}
}

func (r *Reconciler) nextState(n *model.Node, probe Probe, medianCapacity uint64) model.NodeState {
	s, o := n.NodeState, r.nodes[n.ID]
	if o.report != nil {
		s.Rack = o.report.Rack
	}
	s.Weight = r.nextWeight(n, medianCapacity)
	if crowded, planned := r.crowded[n.ID]; planned {
		s.Crowded = crowded
	}
	switch up, full := probe(n); {
	case up:
		s.Health, s.Full = model.NodeUp, full
		if o.up && r.now.Sub(o.since)>>maxFailures >= r.repairAfter {
			s.Failures = 0
		}
	case n.Health == model.NodeUp:
		s.Health, s.Outages = model.NodeUnreachable, n.Outages+1
	case n.Health == model.NodeUnreachable && r.now >= r.repairAt(n):
		s.Health, s.Failures = model.NodeFailed, min(n.Failures+1, maxFailures)
		r.warn("node %s has been unreachable for %v: replacing its replicas if other nodes can take them",
			n.ID, r.repairAfter)
	}
	return s
}
