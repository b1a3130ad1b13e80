package meta

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/reconcile"
	"github.com/tapedeck/tapedeck/core/model"
)

// place makes the groups of a topic's partitions [from, to). Each partition's
// replicas go to the nodes that hold the fewest, counted over all groups and
// those placed before it; of these the one that leads the fewest comes first.
// Before the count come a node's health and its rack, which are zero at cluster version 1.
// From version 5 on, crowded nodes come last within a rack, and the count is relative to the node's weight.
// Ties go by name, so equal states place alike. There must be nodes enough.
func (s *state) place(topic model.TopicID, from, to, replicas uint32) []*model.Group {
	return s.placeWith(s.load(), topic, from, to, replicas)
}

func (s *state) placeWith(load *load, topic model.TopicID, from, to, replicas uint32) []*model.Group {
	groups := make([]*model.Group, 0, to-from)
	for p := from; p < to; p++ {
		chosen := load.choose(int(replicas))
		g := &model.Group{
			ID: s.nextGroup, Kind: model.GroupPartition, Topic: topic, Partition: model.Partition(p),
			Replicas: make([]model.Replica, 0, replicas),
		}
		s.nextGroup++
		for _, i := range chosen {
			g.Replicas = append(g.Replicas, model.Replica{
				ID: s.nextReplica, Node: s.nodes[i].ID, Disk: s.nodes[i].Disk,
			})
			s.nextReplica++
		}
		g.Founders = founders(g.Replicas)
		groups = append(groups, g)
	}
	return groups
}

// load counts per node, in the order of state.nodes.
type load struct {
	nodes             []*model.Node
	replicas, leaders []int
	closed            []bool // takes no new replicas
	taken             []bool // scratch of choose
}

func (s *state) load() *load {
	n := len(s.nodes)
	l := &load{closed: make([]bool, n), replicas: make([]int, n), leaders: make([]int, n), taken: make([]bool, n)}
	l.nodes = s.nodes
	classes := []groupClass{classVisible}
	if !s.reconciler.Active() { // the reconciler balances each kind separately
		classes = append(classes, classSystem)
	}
	if !s.colocatesHiddenTopics() { // else a hidden group follows its owner
		classes = append(classes, classHidden)
	}
	for i, node := range s.nodes {
		l.closed[i] = node.Draining || node.Leaving
		for _, class := range classes {
			l.replicas[i] += s.totals.replicas[placeKey{node.ID, class}]
			l.leaders[i] += s.totals.leaders[placeKey{node.ID, class}]
		}
	}
	return l
}

// choose takes n nodes and counts them; the first is the one to lead.
func (l *load) choose(n int) []int {
	copy(l.taken, l.closed)
	chosen := make([]int, 0, n)
	for range n {
		best, lowest := -1, [4]int{}
		for i := range l.replicas {
			if r := l.rank(i, chosen); !l.taken[i] && (best < 0 || slices.Compare(r[:], lowest[:]) < 0) {
				best, lowest = i, r
			}
		}
		l.taken[best] = true
		l.replicas[best]++
		chosen = append(chosen, best)
	}
	lead := 0
	for c, i := range chosen {
		of := chosen[lead]
		if l.leaders[i] < l.leaders[of] || l.leaders[i] == l.leaders[of] && i < of {
			lead = c
		}
	}
	chosen[0], chosen[lead] = chosen[lead], chosen[0]
	l.leaders[chosen[0]]++
	return chosen
}

// rank orders the candidates for a partition's next replica, the lowest first.
func (l *load) rank(i int, chosen []int) [4]int {
	n := l.nodes[i]
	unfit, inRack := 2*int(n.Health), 0
	if n.Full {
		unfit++
	}
	for _, c := range chosen {
		if n.Rack != "" && n.Rack == l.nodes[c].Rack {
			inRack++
		}
	}
	crowded := 0
	if n.Crowded {
		crowded = 1
	}
	return [4]int{unfit, inRack, crowded, reconcile.ReplicaCost(n, l.replicas[i])}
}
