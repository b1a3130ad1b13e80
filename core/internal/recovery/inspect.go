package recovery

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// Inspect answers InspectNode.
func (s *Service) Inspect(req *call.InspectNode) (*call.NodeInspection, *model.Error) {
	h, catalog := s.host, s.host.Catalog()
	if catalog == nil || catalog.Version() < req.MapVersion {
		return nil, unavailable("its metadata is behind")
	}
	if h.Uptime() < Silence {
		return nil, unavailable("it has just started")
	}
	if left := s.verifySharedGroups(catalog); left > 0 {
		return nil, unavailable("it is checking %d partitions for corruption that another survivor can still repair", left)
	}
	report := &call.NodeInspection{Disk: h.Disk(), Contacts: s.contacts(), Damaged: h.Damaged(),
		Recovers: s.startup != nil}
	if problem := s.storeProblem(); problem != nil {
		report.StoreProblem = problem.Error()
	}
	for _, id := range h.Groups() {
		r := h.Replica(id)
		c := describe(r)
		c.Compacted = describeCompaction(r, &c)
		report.Copies = append(report.Copies, c)
	}
	return report, nil
}

// verifySharedGroups verifies the replicas for which a recovery may delete another survivor's. It returns how many are
// not done.
func (s *Service) verifySharedGroups(catalog call.Catalog) (left int) {
	h := s.host
	// A node that was away while its replicas were replaced still has them.
	mayHaveUnlisted := slices.ContainsFunc(catalog.Nodes(), func(n *model.Node) bool {
		wasReplaced := n.Draining || n.Health != model.NodeUp
		return wasReplaced && s.hearsOther(n.ID, n.Disk)
	})
	isHeard := func(r model.Replica) bool { return s.hearsOther(r.Node, r.Disk) }
	for _, id := range h.Groups() {
		g, exists := catalog.Group(id)
		if !exists || g.Kind != model.GroupPartition || !s.mayLackQuorum(g) {
			continue
		}
		hasOther := slices.ContainsFunc(listedReplicas(g), isHeard)
		if (hasOther || mayHaveUnlisted) && !h.Verify(id) {
			left++
		}
	}
	return left
}

func (s *Service) hearsOther(n model.NodeID, disk model.DiskID) bool {
	return n != s.host.Self() && s.host.Contact(n).Disk == disk
}

// mayLackQuorum reports whether this node hears too few voters of a group.
func (s *Service) mayLackQuorum(g *model.Group) bool {
	voters, heard := 0, 0
	for _, r := range listedReplicas(g) {
		if r.Learner {
			continue
		}
		voters++
		if s.host.Contact(r.Node).Disk == r.Disk {
			heard++
		}
	}
	// The catalog can lag behind a change of the voters.
	return heard <= voters/2 || (g.Change.ID != 0 && heard < voters)
}

// contacts returns the nodes that show any sign of life, including this one.
func (s *Service) contacts() []call.Contact {
	all := []call.Contact{s.host.Contact(s.host.Self())}
	for _, n := range s.host.Peers() {
		if c := s.host.Contact(n); c.Disk != 0 || c.Sign != "" {
			all = append(all, c)
		}
	}
	return all
}

func describe(r Replica) call.ReplicaCopy {
	raft := r.Raft()
	view := raft.View()
	c := call.ReplicaCopy{Applied: view.Applied}
	c.ReplicaState = call.ReplicaState{
		Group:          view.Group,
		Replica:        view.Replica,
		Leads:          raft.IsLeader(),
		Term:           view.Term,
		LastTerm:       view.LastTerm,
		LastIndex:      view.Last,
		Voters:         raft.Voters(),
		OutgoingVoters: raft.OutgoingVoters(),
	}
	switch m := view.Machine.(type) {
	case *partition.Machine:
		describePartition(&c, r, m)
	case *subscription.Machine:
		c.LastTime = subscription.LogTime(m)
	case *meta.Machine:
		c.LastTime = meta.LogTime(m)
	}
	return c
}

func describePartition(c *call.ReplicaCopy, r Replica, m *partition.Machine) {
	emptiedAt, copying := r.Files()
	c.Emptied, c.Copying = emptiedAt > 0, copying
	c.Start, c.LocalStart = m.ReadStart(), m.LocalStart()
	if c.Emptied {
		c.Committed, c.End = c.Start, c.Start
		return
	}
	c.Committed, c.End = m.Next(), m.Next()
	c.LastTime = m.LastAppendTime()
	for _, e := range r.Raft().Unapplied() {
		if v, err := batch.ParseHeader(e.Data); err == nil && v.Base() == c.End {
			c.End, c.LastTime = v.Next(), v.AppendTime()
			c.Tail = append(c.Tail, call.BatchEnd{Next: v.Next(), AppendTime: v.AppendTime()})
		}
	}
}
