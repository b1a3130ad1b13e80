package reconcile

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// leaderGraph says to which nodes each node can pass a leadership. A search visits nodes, and not their groups.
type leaderGraph struct {
	kind  model.GroupKind
	leads map[*node]int           // of the nodes that take part
	edges map[*node][]*leaderEdge // of those that a search has reached
}

type leaderEdge struct {
	to     *node
	groups []*group // may include groups whose leadership has moved on
}

func (l *leaderGraph) edgesOf(from *node) []*leaderEdge {
	if _, known := l.edges[from]; !known {
		l.edges[from] = nil
		for _, g := range from.groups[l.kind] {
			if g.members[0] == from && g.movable() {
				l.addGroup(g)
			}
		}
	}
	return l.edges[from]
}

// addGroup records a movable group under its present leader.
func (l *leaderGraph) addGroup(g *group) {
	from := g.members[0]
	edges, known := l.edges[from]
	if !known {
		return // edgesOf will find it
	}
	for _, to := range g.members[1:] {
		if _, takesPart := l.leads[to]; !takesPart {
			continue
		}
		i := slices.IndexFunc(edges, func(e *leaderEdge) bool { return e.to == to })
		if i < 0 {
			i = len(edges)
			edges = append(edges, &leaderEdge{to: to})
		}
		edges[i].groups = append(edges[i].groups, g)
	}
	l.edges[from] = edges
}

// firstLedBy returns a group that the edge's source still leads, or nil.
func (e *leaderEdge) firstLedBy(from *node) *group {
	for len(e.groups) > 0 && e.groups[0].members[0] != from {
		e.groups = e.groups[1:]
	}
	if len(e.groups) == 0 {
		return nil
	}
	return e.groups[0]
}

// chain finds a near node that leads at least two groups fewer than from, or nil. The map
// gives the group through which the search reached each node.
func (l *leaderGraph) chain(from *node) (*node, map[*node]*group) {
	via := map[*node]*group{}
	for queue := []*node{from}; len(queue) > 0; queue = queue[1:] {
		fewest := from
		for _, e := range l.edgesOf(queue[0]) {
			g := e.firstLedBy(queue[0])
			if g == nil || e.to == from || via[e.to] != nil {
				continue
			}
			via[e.to] = g
			queue = append(queue, e.to)
			if l.leads[e.to] < l.leads[fewest] {
				fewest = e.to
			}
		}
		if l.leads[fewest] <= l.leads[from]-2 {
			return fewest, via
		}
	}
	return nil, via
}
