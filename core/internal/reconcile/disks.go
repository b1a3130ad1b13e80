package reconcile

import (
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A node's share is the size of its replicas divided by its capacity (call.NodeReport.CapacityBytes). The sizes
// are those that the leaders report, added up over the projected placement. A move therefore counts in full from
// the moment it is planned, however much is copied and whenever the source deletes its files.
//
// Two kinds of moves could undo each other. Moves for bytes start when two shares differ by more than shareTolerance.
// Moves for counts may widen a difference only within shareBand of the mean, which is too little to start the others.
const (
	shareTolerance = 0.05
	shareBand      = 0.02
	// A move for bytes changes neither share by more than this part of their difference. The sizes must change a
	// lot before the opposite move qualifies.
	maxGapPerMove = 0.75
	// A crowded node stays so until its share is less than this above the mean.
	crowdedUntil = 0.04
)

// Limits of model.NodeState.Weight, in percent.
const (
	minWeight = 5
	maxWeight = 2000
)

// ReplicaCost orders the nodes for a new replica of a partition, the lowest first. Choosing by it makes the
// counts proportional to the weights, and equal to within one if the weights are equal.
func ReplicaCost(n *model.Node, replicas int) int { return cost(replicas, n.WeightPercent()) }

func cost(replicas, weight int) int { return (2*replicas + 1) * maxWeight / weight }

func (n *node) weight(kind model.GroupKind) int {
	if kind != model.GroupPartition {
		return model.StandardWeight
	}
	return n.WeightPercent()
}

// nextCost is the cost of one more replica, and lastCost that of the last one.
func (n *node) nextCost(kind model.GroupKind) int { return cost(len(n.groups[kind]), n.weight(kind)) }
func (n *node) lastCost(kind model.GroupKind) int { return cost(len(n.groups[kind])-1, n.weight(kind)) }

// fairCount is the number of replicas that belong on a node.
func (p *plan) fairCount(n *node, kind model.GroupKind) float64 {
	return float64(p.replicas[kind]) * float64(n.weight(kind)) / float64(max(p.weights[kind], 1))
}

// capacityOf returns the bytes of replicas that a node can hold, or 0 if that is unknown.
func (r *Reconciler) capacityOf(n *model.Node) uint64 {
	report := r.nodes[n.ID].report
	if report == nil || n.Health != model.NodeUp {
		return 0
	}
	return report.CapacityBytes
}

// medianCapacity returns 0 unless all usable nodes have reported.
func (r *Reconciler) medianCapacity() uint64 {
	var capacities []uint64
	for _, n := range r.cat.Nodes() {
		if !evacuating(n) {
			capacities = append(capacities, r.capacityOf(n))
		}
	}
	slices.Sort(capacities)
	if len(capacities) == 0 || capacities[0] == 0 {
		return 0
	}
	return capacities[(len(capacities)-1)/2]
}

// nextWeight follows only large changes of the capacity, because each one moves replicas.
func (r *Reconciler) nextWeight(n *model.Node, medianCapacity uint64) uint16 {
	capacity := r.capacityOf(n)
	if capacity == 0 || medianCapacity == 0 {
		return n.Weight
	}
	percent := model.StandardWeight * float64(capacity) / float64(medianCapacity)
	percent = min(max(percent, minWeight), maxWeight)
	switch {
	case ratio(percent, model.StandardWeight) <= 1.1:
		return 0
	case ratio(percent, float64(n.WeightPercent())) <= 1.25:
		return n.Weight
	}
	return uint16(math.Round(percent))
}

// ratio returns the larger of two positive numbers divided by the smaller.
func ratio(a, b float64) float64 { return max(a, b) / min(a, b) }

// measureDisks computes the figures that no move changes.
func (p *plan) measureDisks() {
	var load, capacity float64
	for _, n := range p.all {
		if evacuating(n.Node) {
			load += float64(n.load) // it moves to the others
		} else if n.capacity > 0 {
			load += float64(n.load)
			capacity += n.capacity
		}
	}
	if capacity == 0 {
		return
	}
	p.knowsDisks = true
	p.meanShare = load / capacity
	replicas := float64(max(p.replicas[model.GroupPartition], 1))
	p.meanLoad = load / replicas
	p.smallLoad = shareTolerance * capacity / replicas
}

// share needs a known capacity, like all that follows.
func (n *node) share() float64 { return n.shareOf(n.load) }

func (n *node) shareOf(bytes uint64) float64 { return float64(bytes) / n.capacity }

// surplus is the number of bytes by which a node is above the mean share. It is negative below.
func (p *plan) surplus(n *node) float64 { return (n.share() - p.meanShare) * n.capacity }

// isSmall reports whether a node's fair count of such replicas would fill less than the tolerance.
// Moving them for their bytes would upset the counts and gain little.
func (p *plan) isSmall(load uint64) bool { return float64(load) < p.smallLoad }

func (p *plan) comparesDisks(kind model.GroupKind, from, to *node) bool {
	return kind == model.GroupPartition && from.capacity > 0 && to.capacity > 0
}

// staysInBand reports whether a move leaves its source not far below the mean, and its target not far above.
func (p *plan) staysInBand(load uint64, from, to *node) bool {
	return from.share()-from.shareOf(load) >= p.meanShare-shareBand && p.overfill(load, to) == 0
}

// overfill returns by how many started points of share a new replica would put a node above the band.
func (p *plan) overfill(load uint64, to *node) int {
	if !p.knowsDisks || to.capacity == 0 {
		return 0
	}
	above := to.shareOf(to.load+load) - p.meanShare - shareBand
	return int(math.Ceil(100 * min(max(above, 0), 1)))
}

// overfillBy is overfill as a criterion for a target. It leaves small replicas and other groups to the counts.
func (p *plan) overfillBy(g *group, to *node) int {
	if g.Kind != model.GroupPartition || p.isSmall(g.load) {
		return 0
	}
	return p.overfill(g.load, to)
}

// allowsCountMove reports whether a move for the counts keeps the shares even. If it holds for a load, it holds for
// all smaller ones.
func (p *plan) allowsCountMove(load uint64, from, to *node) bool {
	gap := from.share() - to.share()
	if max(from.shareOf(load), to.shareOf(load)) <= gap {
		return true
	}
	if to.Crowded {
		return false
	}
	if p.isSmall(load) {
		return to.shareOf(to.load+load) <= p.meanShare+shareTolerance
	}
	return p.staysInBand(load, from, to)
}

// loadPerCountMove is the size of replica with which two nodes reach their fair counts and the mean share together.
func (p *plan) loadPerCountMove(from, to *node) float64 {
	const kind = model.GroupPartition
	leaving := max(float64(len(from.groups[kind]))-p.fairCount(from, kind), 1)
	arriving := max(p.fairCount(to, kind)-float64(len(to.groups[kind])), 1)
	return max(min(p.surplus(from)/leaving, -p.surplus(to)/arriving), 0)
}

// crowdedNodes says for each node with a known capacity whether it stays much fuller than the mean after all moves.
func (p *plan) crowdedNodes() map[model.NodeID]bool {
	if p.medianCapacity() == 0 {
		return nil // the mean lacks a node
	}
	crowded := map[model.NodeID]bool{}
	for _, n := range p.all {
		if n.capacity == 0 {
			continue
		}
		limit := shareTolerance
		if n.Crowded {
			limit = crowdedUntil
		}
		crowded[n.ID] = n.share() > p.meanShare+limit
	}
	return crowded
}

func (p *plan) diskStatus() (disks []call.DiskStatus) {
	for _, n := range p.all {
		if n.capacity > 0 {
			disks = append(disks, call.DiskStatus{
				Node:          n.ID,
				CapacityBytes: n.report.CapacityBytes,
				UsedBytes:     n.currentBytes,
				PlannedBytes:  n.load,
			})
		}
	}
	return disks
}
