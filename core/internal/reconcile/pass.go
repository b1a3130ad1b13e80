package reconcile

import (
	"cmp"
	"math/bits"
	"slices"
	"sort"

	"github.com/tapedeck/tapedeck/core/model"
)

// maxCandidates is how many replicas are compared for one move.
const maxCandidates = 256

// pass plans up to maxMoves moves that even out either the counts or the bytes. It remembers where it found nothing,
// so that its cost does not grow with moves × replicas. That can hide a move only after it has planned another,
// and the next plan finds it.
type pass struct {
	*plan
	kind  model.GroupKind
	delay delay

	exhausted map[*node]bool // sources for which no target was found
	skip      map[route]int  // how many leading candidates were rejected before
	racks     map[rackRoute]bool
	bySize    map[*node][]*group // the largest first
}

type route struct{ from, to *node }

type rackRoute struct {
	from *node
	rack string
}

func (p *plan) newPass(kind model.GroupKind, d delay) *pass {
	return &pass{
		plan:      p,
		kind:      kind,
		delay:     d,
		exhausted: map[*node]bool{},
		skip:      map[route]int{},
		racks:     map[rackRoute]bool{},
		bySize:    map[*node][]*group{},
	}
}

// balanceCounts reports whether it has planned all its moves.
func (p *plan) balanceCounts(kind model.GroupKind, nodes []*node, d delay) (complete bool) {
	s := p.newPass(kind, d)
	for range maxMoves {
		if !s.moveForCount(nodes) {
			return true
		}
	}
	return false
}

// moveForCount plans one move that makes the counts more even, if there is one.
func (s *pass) moveForCount(nodes []*node) bool {
	slices.SortStableFunc(nodes, func(a, b *node) int { return a.nextCost(s.kind) - b.nextCost(s.kind) })
	for _, from := range slices.Backward(nodes) {
		if s.exhausted[from] {
			continue
		}
		for _, to := range nodes {
			if from.lastCost(s.kind) <= to.nextCost(s.kind) {
				break
			}
			if g := s.chooseForCount(from, to); g != nil {
				s.schedule(g, from, to, "balance", s.delay)
				return true
			}
		}
		s.exhausted[from] = true
	}
	return false
}

// chooseForCount prefers a replica that no move for bytes has to make up for, then a group that can start now,
// then the topic that is most uneven between the two nodes, and then the size that evens out the shares too.
func (s *pass) chooseForCount(from, to *node) *group {
	if !s.rackAccepts(from, to) {
		return nil
	}
	if !s.comparesDisks(s.kind, from, to) {
		return s.choose(from.groups[s.kind], 0, route{from, to}, anyLoad, func(g *group) rank {
			return rank{last(g.busy), to.topics[g.Topic] - from.topics[g.Topic], g.newLinks(to, from)}
		})
	}
	allows := func(load uint64) bool { return s.allowsCountMove(load, from, to) }
	if !allows(from.smallestLoad) {
		return nil
	}
	wanted := s.loadPerCountMove(from, to)
	return s.choose(from.groups[s.kind], 0, route{from, to}, allows, func(g *group) rank {
		overshoots := !s.isSmall(g.load) && !s.staysInBand(g.load, from, to)
		// Similar sizes tie, so that the links decide.
		mismatch := 2 * max(float64(g.load)-wanted, wanted-float64(g.load)) / max(s.meanLoad, 1)
		return rank{last(overshoots), last(g.busy), to.topics[g.Topic] - from.topics[g.Topic],
			int(min(mismatch, 1<<20)), g.newLinks(to, from)}
	})
}

func anyLoad(uint64) bool { return true }

// balanceBytes relieves the fullest sources first, and reports whether it planned a move.
func (p *plan) balanceBytes(sources, targets []*node, d delay) bool {
	unknown := func(n *node) bool { return n.capacity == 0 }
	byShare := func(a, b *node) int { return cmp.Compare(a.share(), b.share()) }
	sources = slices.DeleteFunc(slices.Clone(sources), unknown)
	targets = slices.DeleteFunc(slices.Clone(targets), unknown)
	s := p.newPass(model.GroupPartition, d)
	moves := 0
	for moves < maxMoves && len(sources) > 0 {
		from := slices.MaxFunc(sources, byShare)
		slices.SortStableFunc(targets, byShare)
		if s.moveForBytes(from, targets) {
			moves++
		} else {
			sources = slices.DeleteFunc(sources, func(n *node) bool { return n == from })
		}
	}
	return moves > 0
}

// moveForBytes plans one move to the emptiest target that can take a replica, if there is one.
func (s *pass) moveForBytes(from *node, targets []*node) bool {
	// A full node goes before the other sources, so the targets are emptier than they will be.
	if from.Full && from.share() <= s.meanShare+shareBand {
		return false
	}
	for _, to := range targets {
		if from.share()-to.share() <= shareTolerance {
			break
		}
		if g := s.chooseForBytes(from, to); g != nil {
			s.schedule(g, from, to, "balance", s.delay)
			return true
		}
	}
	return false
}

// chooseForBytes prefers the size that brings one of the nodes to the mean share.
func (s *pass) chooseForBytes(from, to *node) *group {
	if !s.rackAccepts(from, to) {
		return nil
	}
	limit := maxGapPerMove * (from.share() - to.share()) * min(from.capacity, to.capacity)
	wanted := min(s.surplus(from), -s.surplus(to))
	if wanted <= 0 { // both are on one side of the mean
		wanted = limit / 2
	}
	groups := s.largestFirst(from)
	start := sort.Search(len(groups), func(i int) bool { return float64(groups[i].load) <= limit && to.fits(groups[i]) })
	return s.choose(groups, start, route{from, to}, anyLoad, func(g *group) rank {
		factor := min(ratio(float64(g.load), wanted), 1<<30)
		mismatch := bits.Len64(uint64(factor * factor)) // sizes within a factor of 1.4 can tie
		return rank{mismatch, last(g.busy), to.topics[g.Topic] - from.topics[g.Topic], g.newLinks(to, from)}
	})
}

// largestFirst returns the replicas that are worth moving for their bytes. It keeps those that have left since.
func (s *pass) largestFirst(n *node) []*group {
	groups, sorted := s.bySize[n]
	if !sorted {
		groups = slices.DeleteFunc(slices.Clone(n.groups[s.kind]), func(g *group) bool { return s.isSmall(g.load) })
		slices.SortFunc(groups, func(a, b *group) int { return cmp.Or(cmp.Compare(b.load, a.load), cmp.Compare(a.ID, b.ID)) })
		s.bySize[n] = groups
	}
	return groups
}

// rackAccepts reports whether the target's rack can take any replica of the source.
func (s *pass) rackAccepts(from, to *node) bool {
	if to.Rack == "" {
		return true
	}
	key := rackRoute{from, to.Rack}
	accepts, known := s.racks[key]
	if !known {
		accepts = slices.ContainsFunc(from.groups[s.kind], func(g *group) bool { return g.keepsSpread(from, to) })
		s.racks[key] = accepts
	}
	return accepts
}

// choose returns the group with the lowest rank among the first in groups[start:] that can take a route, or nil.
func (s *pass) choose(groups []*group, start int, r route, allows func(load uint64) bool,
	rankOf func(*group) rank) (chosen *group) {
	var lowest rank
	first := len(groups)
	candidates := 0
	for i := max(start, s.skip[r]); i < len(groups) && candidates < maxCandidates; i++ {
		g := groups[i]
		if !allows(g.load) || !g.canMove(r.from, r.to) {
			continue
		}
		first = min(first, i)
		candidates++
		if current := rankOf(g); chosen == nil || slices.Compare(current[:], lowest[:]) < 0 {
			chosen, lowest = g, current
		}
	}
	s.skip[r] = first - maxCandidates // each move shifts the source's list
	return chosen
}

func (g *group) canMove(from, to *node) bool {
	return g.has(from) && !g.has(to) && to.fits(g) && g.keepsSpread(from, to) && g.movableFrom(from)
}
