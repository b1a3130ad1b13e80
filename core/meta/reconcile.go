package meta

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Reconciler is read by reconcile.SettingsOf.
func (s *state) Reconciler() model.Reconciler { return s.reconciler }

// codeReconciler follows the nodes and groups in a version 2 snapshot.
func (s *state) codeReconciler(c *wire.Codec) {
	wire.Uint(c, &s.reconciler.Round)
	if c.Bool(&s.reconciler.Paused); c.Err != nil || !s.reconciler.Active() {
		return
	}
	for _, n := range s.nodes {
		call.CodeNodeState(c, &n.NodeState)
		if s.clusterVersion >= compat.V5 {
			wire.Uint(c, &n.Weight)
			c.Bool(&n.Crowded)
		}
	}
	for _, g := range s.groups {
		c.Bool(&g.Pinned)
	}
}

func (s *state) reconcile(r *call.Reconcile) {
	current := r.Round == s.reconciler.Round
	s.reconciler.Round++
	for _, u := range r.Nodes {
		if old, ok := s.node(u.Node); ok {
			n := *old
			n.NodeState = u.State
			s.putNode(&n)
		}
	}
	if len(r.Nodes) > 0 {
		s.startNeeds()
	}
	reports := r.Finished
	if current {
		reports = slices.Concat(reports, r.Cancels)
		for _, m := range r.Moves {
			s.startMove(m)
		}
	}
	for i := range reports {
		s.reportChange(&reports[i]) // it ignores an outdated report
	}
}

// startMove ignores a move that an entry applied after its planning has made invalid.
func (s *state) startMove(m call.Move) {
	old, ok := s.Group(m.Group)
	if !ok || old.Change.ID != 0 || s.reconciler.Paused {
		return
	}
	g := *old
	index := func(n model.NodeID) int {
		return slices.IndexFunc(g.Replicas, func(r model.Replica) bool { return r.Node == n })
	}
	from, to := index(m.From), index(m.To)
	target, known := s.node(m.To)
	if m.From != "" && from < 0 || m.To != "" && (!known || target.Draining || target.Leaving) {
		return
	}
	var remove model.ReplicaID
	if from >= 0 {
		remove = g.Replicas[from].ID
	}
	switch {
	case g.Kind == model.GroupMeta:
		if i := max(from, to); i >= 0 && g.Replicas[i].Learner == known {
			g.Change = model.Change{ID: s.nextChange, Add: g.Replicas[i]}
			g.Change.Add.Learner = !known
			s.nextChange++
			s.putGroup(&g)
		}
	case m.Leader:
		if to >= 0 {
			g.Replicas = slices.Clone(g.Replicas)
			g.Replicas[0], g.Replicas[to] = g.Replicas[to], g.Replicas[0]
			s.putGroup(&g)
		}
	case g.Lost(s.nodes):
	case known && to < 0:
		s.startChange(&g, model.Replica{Node: target.ID, Disk: target.Disk}, remove)
	case !known && remove != 0 && len(g.Replicas) > s.needed(&g):
		s.startChange(&g, model.Replica{}, remove)
	}
}

// startForced starts the changes that leave the reconciler no choice: a removed node leaves the
// metadata group once it has no vote, and a node with a new data directory gets its replicas back.
func (s *state) startForced(g *model.Group) {
	if g.Change.ID != 0 {
		return
	}
	meta := g.Kind == model.GroupMeta
	for _, r := range g.Replicas {
		n, ok := s.node(r.Node)
		switch {
		case !ok:
		case meta && n.Leaving && r.Learner:
			s.startChange(g, model.Replica{}, r.ID)
			return
		case n.Disk == r.Disk || n.Leaving || n.Health == model.NodeFailed:
		case meta || !n.Draining && !g.Lost(s.nodes):
			s.startChange(g, model.Replica{Node: n.ID, Disk: n.Disk, Learner: r.Learner}, r.ID)
			return
		}
	}
	if !meta {
		return
	}
	for _, n := range s.nodes {
		if n.Health == model.NodeUp && !n.Leaving && !holds(g, n.ID) { // it failed while it was joining
			s.startChange(g, model.Replica{Node: n.ID, Disk: n.Disk, Learner: true}, 0)
			return
		}
	}
}

func (s *state) updateRebalance(r *call.UpdateRebalance) *model.Error {
	if r.Pause && r.Resume {
		return model.Invalid("pause", "cannot be combined with resume")
	}
	if r.UnpinTopic != "" {
		t, ok := s.Topic(r.UnpinTopic)
		if !ok {
			return model.TopicNotFound(s, r.UnpinTopic)
		}
		for _, id := range t.Partitions {
			g := *s.index.group[id]
			g.Pinned = false
			s.putGroup(&g)
		}
	}
	s.reconciler.Paused = r.Pause || s.reconciler.Paused && !r.Resume
	for _, old := range s.nodes {
		if n := *old; r.ResetFailures && n.Health == model.NodeUp && n.Failures > 0 {
			n.Failures = 0
			s.putNode(&n)
		}
	}
	return nil
}

// resizeTopic only changes the setting; the reconciler adds or removes the replicas.
func (s *state) resizeTopic(r *call.ResizeTopic) *model.Error {
	old, ok := s.Topic(r.Name)
	if !ok {
		return model.TopicNotFound(s, r.Name)
	}
	if !s.reconciler.Active() {
		return throttled("the reconciler has not started")
	}
	if err := s.enoughNodes(r.Settings.Replicas); err != nil {
		return err
	}
	t := *old
	update(&t.Settings.Replicas, r.Settings.Replicas)
	s.putTopic(&t)
	_, err := s.apply(&r.UpdateTopic)
	if err != nil {
		s.putTopic(old)
		return err
	}
	s.resizeHidden(&t)
	return nil
}

// neededForResize returns an error if a topic could not reach its replication factor on the other
// nodes. A topic that is still growing can need a node that holds none of its replicas yet.
func (s *state) neededForResize(n *model.Node, others int) *model.Error {
	if !s.reconciler.Active() || n.Draining || n.Leaving {
		return nil
	}
	for _, t := range s.topics {
		if int(t.Settings.Replicas) > others {
			return model.Errorf(model.FailedPrecondition,
				"topic %q needs node %q for its %d replicas; add a node or lower the replication factor first",
				t.Name, n.ID, t.Settings.Replicas)
		}
	}
	return nil
}
