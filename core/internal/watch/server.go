package watch

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// maxPartitionsPerCall keeps an update or a response below about 100 KiB.
	maxPartitionsPerCall = 4096
	// sessionTimeout is how long a session outlasts its last call.
	sessionTimeout = 5 * time.Second
)

// ServerHost is the shard as its Server sees it.
type ServerHost interface {
	Now() model.Mono
	// Leader names a group's leader as far as a replica here knows it.
	Leader(g model.GroupID) (model.NodeID, bool)
	// Respond answers another node's call.
	Respond(to model.NodeID, ask uint64, resp call.Response, err *model.Error)
}

// Server tells other nodes when the partitions that they watch here change. Each node has at most one session.
type Server struct {
	h        ServerHost
	table    *Table
	sessions []*servedSession
	next     model.Mono // no session is due before
}

type servedSession struct {
	node       model.NodeID
	id         uint64
	partitions map[model.GroupID]servedPartition
	changed    []model.GroupID
	waiter     *Waiter

	sync, synced uint64 // the latest that was asked for, and that was reported
	beforeSync   int    // the changes to report until they are equal

	isPolled bool
	ask      uint64     // of the poll
	due      model.Mono // end of the poll, or else of the session
}

// servedPartition is either watched or in servedSession.changed. A removed one stays until that ends, so that adding
// it again cannot make a second watch.
type servedPartition struct {
	isWatched bool
	isChanged bool
	isRemoved bool
}

// NewServer returns a server without sessions.
func NewServer(h ServerHost, table *Table) *Server {
	return &Server{h: h, table: table, next: model.Never}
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
			group := model.GroupID(i)
			p := s.partitions[group]
			p.isWatched = false
			s.markChanged(group, p)
		}
		sv.respondIfChanged(s)
	})
	sv.sessions = append(sv.sessions, s)
	sv.setDue(s, sessionTimeout)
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
	if s.isPolled && (len(s.changed) > 0 || s.synced < s.sync) {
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
		} else if leader, known := sv.h.Leader(group); known {
			report.Leader = leader
		}
		if bounds.Led && !p.isWatched && !p.isRemoved {
			p.isWatched = true
			sv.table.partitions[group].watch(watch{s.waiter, int(group), bounds.End})
		}
		p.isChanged = false
		s.store(group, p)
	}
	s.changed = slices.Delete(s.changed, 0, n)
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
func (sv *Server) Next() model.Mono { return sv.next }

// Tick ends the polls and sessions whose time is up.
func (sv *Server) Tick() {
	now := sv.h.Now()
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
