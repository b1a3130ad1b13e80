package apply

import (
	"cmp"
	"slices"
)

// deadLetterGraph has an edge from each topic to the dead-letter topics of its subscriptions, as they will be.
//
// The broker refuses an edge that closes a cycle, so reversing A -> B fails if the old edge is still there.
// Subscriptions therefore change in the order of their topic's depth, the length of its longest path. When an edge
// is added, all topics that it leads to have their final edges, and those have no cycle.
type deadLetterGraph struct {
	edges map[string][]deadLetterEdge
	depth map[string]int
}

type deadLetterEdge struct {
	to string
	at source
}

func newDeadLetterGraph() *deadLetterGraph {
	return &deadLetterGraph{edges: map[string][]deadLetterEdge{}, depth: map[string]int{}}
}

func (g *deadLetterGraph) add(s *subscription, at source) {
	if s.DeadLetterTopic != "" {
		g.edges[s.topic()] = append(g.edges[s.topic()], deadLetterEdge{s.DeadLetterTopic, at})
	}
}

// rank computes the depths, and reports each cycle at one of its edges that a file declares.
func (g *deadLetterGraph) rank(report func(at source, cycle []string)) {
	var path []string
	var taken []source // taken[i] leads away from path[i]
	var visit func(topic string) int
	visit = func(topic string) int {
		if depth, done := g.depth[topic]; done {
			return depth
		}
		if start := slices.Index(path, topic); start >= 0 {
			newest := slices.MaxFunc(taken[start:], func(a, b source) int { return cmp.Compare(a.line, b.line) })
			report(newest, append(slices.Clone(path[start:]), topic))
			return 0
		}
		depth := 0
		for _, e := range g.edges[topic] {
			path, taken = append(path, topic), append(taken, e.at)
			depth = max(depth, 1+visit(e.to))
			path, taken = path[:len(path)-1], taken[:len(taken)-1]
		}
		g.depth[topic] = depth
		return depth
	}
	for _, topic := range sortedKeys(g.edges) {
		visit(topic)
	}
}

// stage returns when a topic's subscriptions change. Deletions follow the creations, so that a subscription
// that replaces another misses no message.
func (g *deadLetterGraph) stage(topic string, isDeletion bool) stage {
	s := stage{phase: changeSubscriptions, step: 2 * g.depth[topic]}
	if isDeletion {
		s.step++
	}
	return s
}
