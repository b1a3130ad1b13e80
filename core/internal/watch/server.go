package watch

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

const (
	// maxPartitionsPerCall keeps an update or a response below about 100 KiB.
	maxPartitionsPerCall = 4096
	// sessionTimeout is how long a session outlasts its last call.
	sessionTimeout = 5 * time.Second
	// followerPatience is how long a report waits for the watching node's follower to store the messages.
	followerPatience = 10 * time.Millisecond
	// checkSlack is how much later the check may come. A busy node has an earlier Tick anyway, and a timer would wake
	// a thread for every few messages.
	checkSlack = 50 * time.Millisecond
)

// ServerHost is the shard as its Server sees it.
type ServerHost interface {
	Now() model.Mono
	// Leader names a group's leader as far as a replica here knows it.
	Leader(g model.GroupID) (model.NodeID, bool)
	// Respond answers another node's call.
	Respond(to model.NodeID, ask uint64, resp call.Response, err *model.Error)
	// Follower returns the state of a node's replica of a partition that is led here.
	Follower(n model.NodeID, g model.GroupID) Follower
}

// Follower is the state of a replica as its leader knows it.
type Follower struct {
	Replicates   bool // it gets each new entry at once
	HasCommitted bool // it has stored all committed entries
}

// Server tells other nodes when the partitions that they watch here change. Each node has at most one session.
//
// A node with a follower gets raft's commit notice instead of a report, and then reads the messages from its own
// replica. The report follows with the next response, or after followerPatience if the follower is late.
type Server struct {
	h        ServerHost
	table    *Table
	probe    probe.Func
	sessions []*servedSession
	next     model.Mono // no session is due before
	checkAt  model.Mono // no follower is late before
}

type servedSession struct {
	node       model.NodeID
	id         uint64
	partitions map[model.GroupID]servedPartition
	changed    []model.GroupID
	waiter     *Waiter
	isUrgent   bool // some of the changes cannot wait for the end of the poll

	awaited []model.GroupID // changed partitions whose follower may still lack the messages
	checkAt model.Mono      // if there are any

	sync, synced uint64 // the latest that was asked for, and that was reported
	beforeSync   int    // the changes to report until they are equal

	isPolled bool
	ask      uint64     // of the poll
	due      model.Mono // end of the poll, or else of the session
}

// servedPartition is watched, in servedSession.changed, or both. A removed one stays until that ends, so that adding
// it again cannot make a second watch.
type servedPartition struct {
	start     model.Offset // as last reported
	isWatched bool
	isChanged bool
	isRemoved bool
}

// NewServer returns a server without sessions.
func NewServer(h ServerHost, table *Table, probes probe.Func) *Server {
	return &Server{h: h, table: table, probe: probes, next: model.Never, checkAt: model.Never}
}

// Serve takes a call of a session, and reports whether the request was one.
func (sv *Server) Serve(from model.NodeID, ask uint64, req call.Request) bool {
	switch req := req.(type) {
	case *call.UpdateWatch:
		if req.Open {
			sv.open(from, req.Session)
		}
		if s := sv.find(from, ask, req.Session); s != nil {
			sv.h.Respond(from, ask, nil, nil)
			sv.update(s, req)
		}
	case *call.PollWatch:
		if s := sv.find(from, ask, req.Session); s != nil {
			s.isPolled = true
			s.ask = ask
			sv.setDue(s, min(req.Wait, sessionTimeout))
			sv.respondIfChanged(s)
		}
	default:
		return false
	}
	return true
}

func (sv *Server) open(node model.NodeID, id uint64) {
	if i := sv.index(node); i >= 0 && sv.sessions[i].isPolled {
		sv.h.Respond(node, sv.sessions[i].ask, nil, unknownSession())
	}
	sv.Forget(node)
	s := &servedSession{node: node, id: id, partitions: map[model.GroupID]servedPartition{}}
	s.waiter = NewWaiter(func(changed []int) {
		for _, i := range changed {
			sv.takeChange(s, model.GroupID(i))
		}
		sv.respondIfChanged(s)
	})
	sv.sessions = append(sv.sessions, s)
	sv.setDue(s, sessionTimeout)
}

// takeChange follows the end of a partition's watch.
func (sv *Server) takeChange(s *servedSession, group model.GroupID) {
	p, bounds := s.partitions[group], sv.table.Replica(group)
	p.isWatched = false
	var follower Follower
	if onlyGrew := bounds.Led && bounds.Start == p.start; onlyGrew && !p.isRemoved {
		follower = sv.h.Follower(s.node, group)
	}
	if !follower.Replicates {
		s.isUrgent = s.isUrgent || !p.isRemoved
		s.markChanged(group, p)
		return
	}
	sv.probe.Hit(probe.ReportDeferred)
	sv.watch(s, group, &p)
	s.markChanged(group, p)
	if follower.HasCommitted || s.isUrgent {
		return
	}
	if len(s.awaited) == 0 {
		s.checkAt = sv.h.Now().Add(followerPatience)
		sv.checkAt = min(sv.checkAt, s.checkAt)
	}
	s.awaited = append(s.awaited, group)
}

func (sv *Server) watch(s *servedSession, group model.GroupID, p *servedPartition) {
	p.isWatched = true
	sv.table.partitions[group].watch(watch{s.waiter, int(group), sv.table.Replica(group).End})
}

// checkFollowers reports the changes of the sessions whose follower is late.
func (sv *Server) checkFollowers(now model.Mono) {
	sv.checkAt = model.Never
	for _, s := range sv.sessions {
		if len(s.awaited) == 0 {
			continue
		}
		if now < s.checkAt {
			sv.checkAt = min(sv.checkAt, s.checkAt)
			continue
		}
		isLate := func(group model.GroupID) bool { return !sv.h.Follower(s.node, group).HasCommitted }
		if len(s.changed) > 0 && slices.ContainsFunc(s.awaited, isLate) {
			sv.probe.Hit(probe.FollowerLate)
			s.isUrgent = true
		}
		s.awaited = s.awaited[:0]
		sv.respondIfChanged(s)
	}
}

// Watches reports whether a node's session has a partition. The host must then send its commit notices at once.
func (sv *Server) Watches(node model.NodeID, group model.GroupID) bool {
	i := sv.index(node)
	if i < 0 {
		return false
	}
	p, exists := sv.sessions[i].partitions[group]
	return exists && !p.isRemoved
}

func (sv *Server) index(node model.NodeID) int {
	return slices.IndexFunc(sv.sessions, func(s *servedSession) bool { return s.node == node })
}

// find returns a session, or refuses the call and returns nil.
func (sv *Server) find(node model.NodeID, ask, id uint64) *servedSession {
	if i := sv.index(node); i >= 0 && sv.sessions[i].id == id {
		return sv.sessions[i]
	}
	sv.h.Respond(node, ask, nil, unknownSession())
	return nil
}

func unknownSession() *model.Error {
	return model.Errorf(model.FailedPrecondition, "the watch session has expired or was replaced")
}

// Forget ends a node's session without a response.
func (sv *Server) Forget(node model.NodeID) {
	if i := sv.index(node); i >= 0 {
		sv.sessions[i].waiter.Stop()
		sv.sessions = slices.Delete(sv.sessions, i, i+1)
	}
}

func (sv *Server) update(s *servedSession, req *call.UpdateWatch) {
	for _, group := range req.Remove {
		if p, exists := s.partitions[group]; exists {
			p.isRemoved = true
			s.partitions[group] = p
		}
	}
	for _, group := range req.Add {
		p := s.partitions[group]
		p.isRemoved = false
		s.isUrgent = true
		s.markChanged(group, p)
	}
	if req.Sync > s.sync {
		s.sync = req.Sync
		s.beforeSync = len(s.changed)
	}
	sv.respondIfChanged(s)
}

// markChanged stores a partition's state, and queues a report unless it was removed.
func (s *servedSession) markChanged(group model.GroupID, p servedPartition) {
	if !p.isRemoved && !p.isChanged {
		p.isChanged = true
		s.changed = append(s.changed, group)
	}
	s.store(group, p)
}

func (s *servedSession) store(group model.GroupID, p servedPartition) {
	if p.isWatched || p.isChanged {
		s.partitions[group] = p
	} else {
		delete(s.partitions, group)
	}
}

func (sv *Server) respondIfChanged(s *servedSession) {
	if s.isPolled && (s.isUrgent || s.synced < s.sync) {
		sv.respond(s)
	}
}

// respond ends a poll. A partition that is not led here leaves the session.
func (sv *Server) respond(s *servedSession) {
	n := min(len(s.changed), maxPartitionsPerCall)
	resp := &call.WatchChanges{Partitions: make([]call.WatchedPartition, n)}
	for i, group := range s.changed[:n] {
		bounds, p := sv.table.Replica(group), s.partitions[group]
		report := &resp.Partitions[i]
		report.Group = group
		if bounds.Led {
			report.Led = true
			report.Start, report.End = bounds.Start, bounds.End
			p.start = bounds.Start
		} else if leader, known := sv.h.Leader(group); known {
			report.Leader = leader
		}
		if bounds.Led && !p.isWatched && !p.isRemoved {
			sv.watch(s, group, &p)
		}
		p.isChanged = false
		s.store(group, p)
	}
	s.changed = slices.Delete(s.changed, 0, n)
	s.isUrgent = len(s.changed) > 0
	s.beforeSync = max(0, s.beforeSync-n)
	if s.beforeSync == 0 {
		s.synced = s.sync
	}
	resp.Synced = s.synced
	s.isPolled = false
	sv.setDue(s, sessionTimeout)
	sv.h.Respond(s.node, s.ask, resp, nil)
}

func (sv *Server) setDue(s *servedSession, after time.Duration) {
	s.due = sv.h.Now().Add(after)
	sv.next = min(sv.next, s.due)
}

// Next is when Tick may have something to do.
func (sv *Server) Next() model.Mono {
	if sv.checkAt == model.Never {
		return sv.next
	}
	return min(sv.next, sv.checkAt.Add(checkSlack))
}

// Tick ends the polls and sessions whose time is up.
func (sv *Server) Tick() {
	now := sv.h.Now()
	if now >= sv.checkAt {
		sv.checkFollowers(now)
	}
	if now < sv.next {
		return
	}
	sv.next = model.Never
	for _, s := range slices.Clone(sv.sessions) {
		switch {
		case now < s.due:
			sv.next = min(sv.next, s.due)
		case s.isPolled:
			sv.respond(s)
		default:
			sv.Forget(s.node)
		}
	}
}
