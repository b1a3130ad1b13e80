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

// Inspect answers InspectReplicas.
func (s *Service) Inspect(req *call.InspectReplicas) (call.Response, *model.Error) {
	h, catalog := s.host, s.host.Catalog()
	if catalog == nil || catalog.Version() < req.MapVersion {
		return nil, unavailable("its metadata is behind")
	}
	if h.Uptime() < Silence {
		return nil, unavailable("it has just started")
	}
	report := &call.ReplicaReport{Disk: h.Disk(), Recovers: s.metadata != nil}
	for _, n := range req.Lost {
		if disk, heard := h.Heard(n); heard {
			report.Heard = append(report.Heard, disk)
		}
	}
	for _, id := range h.Groups() {
		if (id == model.MetaGroup) != req.Metadata {
			continue
		}
		r := h.Replica(id)
		g := r.Raft().Group()
		_, hasLeader := r.Raft().LeaderNode()
		onLostNode := func(member model.Replica) bool { return slices.Contains(req.Lost, member.Node) }
		if req.Metadata || !hasLeader || slices.ContainsFunc(membersOf(&g), onLostNode) {
			report.Replicas = append(report.Replicas, describe(r))
		}
	}
	return report, nil
}

func unavailable(format string, args ...any) *model.Error {
	err := model.Errorf(model.Unavailable, format, args...)
	err.RetryAfter = pollEvery
	return err
}

// membersOf returns the replicas that a group's nodes are to hold now.
func membersOf(g *model.Group) []model.Replica {
	var members []model.Replica
	for _, r := range append(slices.Clip(g.Replicas), g.Change.Add) {
		held, ok := g.On(r.Node, r.Disk)
		if ok && !slices.Contains(members, held) {
			members = append(members, held)
		}
	}
	return members
}

func describe(r Replica) call.ReplicaState {
	raft := r.Raft()
	view := raft.View()
	state := call.ReplicaState{Group: view.Group, Replica: view.Replica, Leads: raft.IsLeader(),
		Term: view.Term, LastTerm: view.LastTerm, LastIndex: view.Last,
		Voters: raft.Voters(), OutgoingVoters: raft.OutgoingVoters()}
	switch m := view.Machine.(type) {
	case *partition.Machine:
		describePartition(&state, r, m)
	case *subscription.Machine:
		state.LastTime = subscription.LogTime(m)
	case *meta.Machine:
		state.LastTime = meta.LogTime(m)
	}
	return state
}

func describePartition(state *call.ReplicaState, r Replica, m *partition.Machine) {
	emptiedAt, copying := r.Files()
	state.Emptied, state.Copying = emptiedAt > 0, copying
	if state.Emptied {
		state.Committed, state.End = m.ReadStart(), m.ReadStart()
		return
	}
	state.Committed, state.End = m.Next(), m.Next()
	state.LastTime = m.LastAppendTime()
	for _, e := range r.Raft().Unapplied() {
		if v, err := batch.ParseHeader(e.Data); err == nil && v.Base() == state.End {
			state.End, state.LastTime = v.Next(), v.AppendTime()
		}
	}
}
