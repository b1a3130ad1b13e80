package watch

import (
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// session is the set of partitions that this node watches at another one. It has at most one update and one poll
// in flight. Bounds arrive only in the polls' responses, and therefore in order.
type session struct {
	node       model.NodeID
	id         uint64
	partitions int // that belong to it

	changes    []model.GroupID // added or removed since the last update, possibly more than once
	isOpen     bool            // the node has confirmed the first update
	isUpdating bool
	isPolling  bool
	hasEnded   bool // responses are ignored

	sync    uint64 // of the last update
	syncers []syncer
}

// syncer waits for the response with a sync number.
type syncer struct {
	number uint64
	done   func()
}

// Source returns the node that reports a partition in the state Remote.
func (w *Watcher) Source(group model.GroupID) model.NodeID {
	return w.table.partitions[group].remote.session.node
}

// Sync calls done later, when the partitions that a node reports are no older than this call, or have left the state
// Remote. The node must be a Source. Concurrent callers share one round trip.
func (w *Watcher) Sync(node model.NodeID, done func()) {
	s := w.sessions[w.sessionIndex(node)]
	s.syncers = append(s.syncers, syncer{s.sync + 1, done})
	if !s.isUpdating {
		w.update(s)
	}
}

func (s *session) needsSync() bool {
	return len(s.syncers) > 0 && s.syncers[len(s.syncers)-1].number > s.sync
}

// endSyncs moves the syncers up to a number to the watcher, which calls them when its state is consistent.
func (w *Watcher) endSyncs(s *session, synced uint64) {
	for len(s.syncers) > 0 && s.syncers[0].number <= synced {
		w.synced = append(w.synced, s.syncers[0].done)
		s.syncers = s.syncers[1:]
	}
}

func (w *Watcher) sessionIndex(node model.NodeID) int {
	return slices.IndexFunc(w.sessions, func(s *session) bool { return s.node == node })
}

// join adds a partition to a node's session.
func (w *Watcher) join(p *partition, node model.NodeID) {
	i := w.sessionIndex(node)
	if i < 0 {
		i = len(w.sessions)
		w.sessions = append(w.sessions, &session{node: node, id: w.h.Rand()})
	}
	s := w.sessions[i]
	p.remote.session = s
	s.partitions++
	s.changes = append(s.changes, p.group)
}

func (s *session) remove(p *partition) {
	p.remote.session = nil
	s.partitions--
	s.changes = append(s.changes, p.group)
}

// member returns a partition if it belongs to a session, or else nil.
func (w *Watcher) member(s *session, group model.GroupID) *partition {
	if p := w.table.partitions[group]; p != nil && p.remote != nil && p.remote.session == s {
		return p
	}
	return nil
}

// flush sends the calls that the sessions lack, and wakes the waiters.
func (w *Watcher) flush() {
	w.sessions = slices.DeleteFunc(w.sessions, func(s *session) bool {
		s.hasEnded = s.partitions == 0 // the node forgets a session that has no poll
		if s.hasEnded {
			w.endSyncs(s, math.MaxUint64)
		}
		return s.hasEnded
	})
	for _, s := range w.sessions {
		if (len(s.changes) > 0 || s.needsSync()) && !s.isUpdating {
			w.update(s)
		}
		if s.isOpen && !s.isPolling {
			w.poll(s)
		}
	}
	synced := w.synced
	w.synced = nil
	for _, done := range synced {
		done()
	}
	w.table.Wake()
}

func (w *Watcher) update(s *session) {
	if s.needsSync() {
		s.sync++
	}
	req := &call.UpdateWatch{Session: s.id, Open: !s.isOpen, Sync: s.sync}
	n := min(len(s.changes), maxPartitionsPerCall)
	for _, group := range s.changes[:n] {
		if w.member(s, group) != nil {
			req.Add = append(req.Add, group)
		} else {
			req.Remove = append(req.Remove, group)
		}
	}
	s.changes = s.changes[n:]
	s.isUpdating = true
	w.call(s, req, func(call.Response) {
		s.isUpdating = false
		s.isOpen = true
	})
}

func (w *Watcher) poll(s *session) {
	s.isPolling = true
	w.call(s, &call.PollWatch{Session: s.id, Wait: pollWait}, func(resp call.Response) {
		s.isPolling = false
		changes := resp.(*call.WatchChanges)
		w.endSyncs(s, changes.Synced)
		for _, report := range changes.Partitions {
			if p := w.member(s, report.Group); p != nil {
				w.takeReport(p, report)
			}
		}
	})
}

func (w *Watcher) call(s *session, req call.Request, succeeded func(call.Response)) {
	w.h.Call(s.node, model.MetaGroup, req, func(resp call.Response, err *model.Error) {
		if s.hasEnded {
			return
		}
		if err != nil {
			w.abandon(s)
		} else {
			succeeded(resp)
		}
		w.flush()
	})
}

func (w *Watcher) takeReport(p *partition, report call.WatchedPartition) {
	r := p.remote
	if report.Led {
		r.refused = ""
		r.followedHint = false
		w.setView(p, View{Start: report.Start, End: report.End, State: Remote})
		return
	}
	w.probe.Hit(probe.WatchMoved)
	r.refused = r.session.node
	r.session.remove(p)
	// Two nodes can name each other, so a pause follows each hint that was wrong.
	r.followedHint = !r.followedHint && report.Leader != "" && report.Leader != r.refused && w.canAsk(report.Leader)
	if !r.followedHint {
		w.pause(p)
		return
	}
	w.join(p, report.Leader)
	if r.view.State == Remote {
		w.setView(p, View{End: r.view.End, State: Watched})
	}
}

// abandon ends a session after a failed call. A lost response may have held changes, so the call cannot be repeated.
func (w *Watcher) abandon(s *session) {
	w.probe.Hit(probe.WatchReplaced)
	for _, p := range w.table.remotes {
		if p.remote.session == s {
			s.remove(p)
			w.pause(p)
		}
	}
}
