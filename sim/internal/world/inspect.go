package world

import (
	"fmt"
	"math"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// LeaderOf is the node that leads a group behind an open own-term gate; of two that
// think so, the one of the higher term.
func (w *World) LeaderOf(id model.GroupID) *Node {
	var best *Node
	term := uint64(0)
	for _, n := range w.Nodes {
		if !n.Up {
			continue
		}
		if r := n.Host.Shard().Replica(id); r != nil {
			if v := r.View(); v.Leading && v.Term > term {
				best, term = n, v.Term
			}
		}
	}
	return best
}

// Leaders lists the nodes that lead some group, by index.
func (w *World) Leaders() []*Node {
	var out []*Node
	for _, n := range w.Nodes {
		if n.Up && n.Host.Shard().Load().Leading > 0 {
			out = append(out, n)
		}
	}
	return out
}

// Diverging says where replicas of a group differ, once they should not.
func (w *World) Diverging() string {
	type seen struct {
		node    model.NodeID
		applied uint64
		hash    uint64
	}
	groups := map[model.GroupID]seen{}
	for _, n := range w.Nodes {
		if n.Harm.Retired {
			continue
		}
		if !n.Up {
			return string(n.ID) + " is down"
		}
		for _, id := range n.Host.Shard().Replicas() {
			v := n.Host.Shard().Replica(id).View()
			w.members(n, id)
			s := seen{n.ID, v.Applied, xxhash.Sum64(v.Machine.Snapshot())}
			old, there := groups[v.Group]
			switch {
			case !there:
				groups[v.Group] = s
			case old.applied != s.applied:
				return fmt.Sprintf("replicas apart: group %d: %s has applied %d, %s %d", v.Group, old.node, old.applied,
					n.ID, s.applied)
			case old.hash != s.hash:
				w.Violate("replicas differ", "group %d at applied index %d after recovery: %s and %s have different states",
					v.Group, s.applied, old.node, n.ID)
			}
		}
	}
	return ""
}

// LogStart is where a partition begins, as the foremost of its replicas knows; above all
// there can be if nobody can tell.
func (w *World) LogStart(topic string, p model.Partition) model.Offset {
	start, told := model.Offset(0), false
	cat, _ := w.Catalog()
	if cat == nil {
		return math.MaxUint64
	}
	t, ok := cat.Topic(topic)
	for _, n := range w.Nodes {
		if !n.Up || !ok || int(p) >= len(t.Partitions) {
			continue
		}
		if r := n.Host.Shard().Replica(t.Partitions[p]); r != nil {
			if m, ok := r.Machine().(interface{ ReadStart() model.Offset }); ok {
				start, told = max(start, m.ReadStart()), true
			}
		}
	}
	if !told {
		return math.MaxUint64
	}
	return start
}

// LocalLog is a node's own replica of a partition.
type LocalLog struct {
	End     model.Offset
	LedTerm uint64 // 0 unless it serves as the leader
	Follows bool   // it neither leads nor campaigns. That is also true of a replica that is missing
}

// LocalLog returns the node's replica of a partition.
func (n *Node) LocalLog(topic string, p model.Partition) LocalLog {
	missing := LocalLog{Follows: true}
	if !n.Up {
		return missing
	}
	catalog := n.Host.Shard().Catalog()
	if catalog == nil {
		return missing
	}
	t, ok := catalog.Topic(topic)
	if !ok || int(p) >= len(t.Partitions) {
		return missing
	}
	r := n.Host.Shard().Replica(t.Partitions[p])
	if r == nil {
		return missing
	}
	view := r.View()
	log := LocalLog{End: view.Machine.(*partition.Machine).Next(), Follows: view.Role == raft.StateFollower}
	if view.Leading {
		log.LedTerm = view.Term
	}
	return log
}

// HighestTerms returns each group's highest term on the running nodes.
func (w *World) HighestTerms() map[model.GroupID]uint64 {
	terms := map[model.GroupID]uint64{}
	for _, n := range w.Nodes {
		if !n.Up {
			continue
		}
		for _, id := range n.Host.Shard().Replicas() {
			terms[id] = max(terms[id], n.Host.Shard().Replica(id).View().Term)
		}
	}
	return terms
}

// SplitVoteTime returns how long repeated split votes since the given terms may have taken.
// Random election timeouts make them rare but not impossible. goesOnIn already covers one,
// and more than maxSplitVotes in one group count as a stall.
func (w *World) SplitVoteTime(before map[model.GroupID]uint64) time.Duration {
	const maxSplitVotes = 4
	elected := map[model.GroupID]int{}
	for l := range w.Invariants.leaders { // order: it is a count
		if l.term > before[l.group] {
			elected[l.group]++
		}
	}
	splits := 1
	for id, term := range w.HighestTerms() { // order: it is a maximum
		splits = max(splits, int(term)-int(before[id])-elected[id])
	}
	return time.Duration(min(splits, maxSplitVotes)-1) * 2 * w.Opts.Timing.Election
}

// Holder is a partition, as far as keeps looks at it.
type Holder interface {
	LogStart() model.Offset
	ReadStart() model.Offset
	LocalStart() model.Offset
	HighWatermark() model.Offset
}
