package core

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/gateway"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/wire"
)

// gateHost is the shard as its gateway sees it.
type gateHost struct{ s *Shard }

var _ gateway.Host = gateHost{}

// Now implements gateway.Host.
func (h gateHost) Now() model.Mono { return h.s.now.Mono }

// Self implements gateway.Host.
func (h gateHost) Self() model.NodeID { return h.s.cfg.Self }

// Rand implements gateway.Host.
func (h gateHost) Rand() uint64 { return h.s.random() }

// Catalog implements gateway.Host.
func (h gateHost) Catalog() call.Catalog { return h.s.Catalog() }

// Leader implements gateway.Host.
func (h gateHost) Leader(g model.GroupID) (model.NodeID, bool) {
	if m := h.s.byGroup[g]; m != nil {
		return m.r.LeaderNode()
	}
	return "", false
}

// Holds implements gateway.Host.
func (h gateHost) Holds(g model.GroupID, req *call.Read) bool {
	if m := h.s.byGroup[g]; m != nil {
		p, ok := m.machine.(*partition.Machine)
		return ok && p.Holds(req)
	}
	return false
}

// Ask implements gateway.Host.
func (h gateHost) Ask(to model.NodeID, ask uint64, g model.GroupID, req call.Request) {
	h.s.ask(to, ask, g, req)
}

// Withdraw implements gateway.Host.
func (h gateHost) Withdraw(to model.NodeID, ask uint64) {
	if to == h.s.cfg.Self {
		h.s.calls.withdrawn(askKey{to, ask})
		return
	}
	p := h.s.peers.get(to)
	if c := h.s.peers.to(p, controlLane); c != nil {
		item(c, itemCancel)
		wire.Uint(c, &ask)
	}
}

// Reply implements gateway.Host.
func (h gateHost) Reply(id uint64, result call.ClientResult, err *model.Error) {
	if id&innerRequest == 0 {
		h.s.emit(Reply{id, result, err})
		return
	}
	if a, ok := h.s.ownCalls.groupAsks[id]; ok {
		delete(h.s.ownCalls.groupAsks, id)
		a.resp, a.err = result, err
		h.s.ownCalls.askDone = append(h.s.ownCalls.askDone, a)
	}
}

// Up implements gateway.Host.
func (h gateHost) Up(n model.NodeID) bool {
	return n == h.s.cfg.Self || h.s.peers.get(n).acceptsCalls()
}

// Peers implements gateway.Host.
func (h gateHost) Peers() []model.Node { return h.s.cfg.Peers }

// Reachable implements gateway.Host.
func (h gateHost) Reachable(n model.NodeID) bool {
	if n == h.s.cfg.Self {
		return true
	}
	p := h.s.peers.get(n)
	return p != nil && h.s.peers.reachable(p)
}

// DiskHangs implements gateway.Host.
func (h gateHost) DiskHangs() bool { return h.s.journal.disk.Hangs }

// DiskLow implements gateway.Host.
func (h gateHost) DiskLow(n model.NodeID) bool { return h.s.disks.lowDisk(n) }

// Status implements gateway.Host.
func (h gateHost) Status() []call.GroupStatus {
	out := make([]call.GroupStatus, 0, len(h.s.members))
	for _, m := range h.s.members {
		st := call.GroupStatus{Group: m.g.group, Term: m.r.View().Term}
		st.Leader, _ = m.r.LeaderNode()
		st.Complete = m.r.Leading() && m.r.Group().Change.ID == 0 && len(h.s.peers.missing(m)) == 0
		if t, ok := h.Catalog().TopicByID(st.Topic); ok && h.s.placement.active() {
			st.Complete = st.Complete && len(m.r.Group().Replicas) == int(t.Settings.Replicas)
		}
		out = append(out, st)
	}
	return out
}

// InTransit lets the gateway wait for a slow link.
func (h gateHost) InTransit(n model.NodeID, mark *uint64) bool { return h.s.peers.inTransit(n, mark) }

// Responsive lets the gateway wait for a slow leader.
func (h gateHost) Responsive(n model.NodeID) bool {
	return n == h.s.cfg.Self || h.s.peers.responsive(h.s.peers.get(n))
}

// Submit implements gateway.Host.
func (h gateHost) Submit(j *work.Job) { h.s.work.Submit(j) }

// Watermarks implements gateway.Host.
func (h gateHost) Watermarks() *watch.Table { return &h.s.watermarks }

// HasReplica implements gateway.Host.
func (h gateHost) HasReplica(g model.GroupID) bool { return h.s.byGroup[g] != nil }

// Respond implements watch.ServerHost.
func (h gateHost) Respond(to model.NodeID, ask uint64, resp call.Response, err *model.Error) {
	h.s.peers.respond(to, ask, resp, err)
}

// Follower implements watch.ServerHost.
func (h gateHost) Follower(n model.NodeID, g model.GroupID) watch.Follower {
	m := h.s.byGroup[g]
	if m == nil {
		return watch.Follower{}
	}
	replicates, hasCommitted := m.r.FollowerOn(n)
	return watch.Follower{Replicates: replicates, HasCommitted: hasCommitted}
}
