package consumergroup

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// wait is a request that has no response yet.
type wait struct {
	ref      group.Ref
	req      call.Request
	sequence uint64         // of its entry, until that is applied
	group    *consumerGroup // set while it waits for a rebalance
	until    model.Mono     // end of that wait
	resumed  bool           // see consumerGroup.join
	topics   []namedTopic   // see command.namedTopics
}

type allocatedID struct{ group, instance, member string }

// Serves reports whether a coordinator's request belongs to the consumer groups.
func Serves(req call.Request) bool {
	switch req.(type) {
	case call.GroupCall, *call.ListGroups, *call.ImportGroup:
		return true
	}
	return false
}

// Handle implements group.Machine.
func (m *Machine) Handle(h group.Host, ref group.Ref, req call.Request) {
	l := m.lead
	if l == nil || !h.Leading() {
		h.Reply(ref, nil, h.NotLeader())
		return
	}
	if err := Validate(req); err != nil {
		h.Reply(ref, nil, err)
		return
	}
	if len(l.waits) >= m.config.Waiting {
		h.Reply(ref, nil, throttled("the coordinator has reached its limit of %d pending requests", len(l.waits)))
		return
	}
	w := &wait{ref: ref, req: req}
	l.waits[ref] = w
	name, sender := target(req)
	g, _ := m.state.group(name)
	// Every request of a current member renews its session, not only a heartbeat.
	if sender != nil {
		if mb, err := g.current(sender); err == nil {
			mb.expires = h.Now().Add(mb.session)
		}
	}
	if commit, ok := req.(*call.CommitOffsets); ok {
		m.recordJumps(h, g, commit)
	}
	switch req := req.(type) {
	case *call.JoinGroup:
		m.join(h, w, g, req)
	case *call.ConsumerHeartbeat:
		m.startHeartbeat(h, w, g, req)
	case *call.SyncGroup:
		// Only the leader's assignments change the state. Every other sync is a read.
		if g.awaitsAssignments(req) {
			m.submit(h, w, false)
		} else {
			h.ReadIndex(ref)
		}
	case *call.ImportGroup:
		m.importGroup(h, w, req)
	case *call.LeaveGroup, *call.CommitOffsets, *call.DeleteGroup:
		m.submit(h, w, false)
	default:
		h.ReadIndex(ref)
	}
}

func (m *Machine) join(h group.Host, w *wait, g *consumerGroup, req *call.JoinGroup) {
	l := m.lead
	if req.Member == "" {
		// The first join only allocates an ID, so a member whose response is lost does not remain in the group.
		id := fmt.Sprintf("%s-%016x", cmp.Or(req.Instance, req.ClientID), h.Rand())
		l.allocated = append(l.allocated, allocatedID{req.Group, req.Instance, id})
		excess := max(0, len(l.allocated)-m.config.Waiting)
		l.allocated = l.allocated[excess:] // IDs that are never used must not pile up
		m.finish(h, w, &call.GroupJoined{Member: id, Pending: true}, nil)
		return
	}
	mb, err := g.sender(&req.GroupMemberRef)
	if err == nil {
		mb.expires = h.Now().Add(mb.session)
		if g.Type == call.GroupConsumer && req.Revision == 0 {
			m.finish(h, w, &call.GroupJoined{Member: mb.id, Pending: true, Confirm: revisionOf(mb)}, nil)
			return
		}
		// A waiting member repeats its join. That changes nothing, so it needs no entry.
		repeated := mb.joined && mb.offers(req.Protocols)
		if repeated {
			m.await(h, w, g)
			return
		}
	}
	i := slices.Index(l.allocated, allocatedID{req.Group, req.Instance, req.Member})
	newMember := i >= 0
	proposed := m.submit(h, w, newMember)
	// An ID admits a member once. If the proposal was refused, the retry still needs it.
	if proposed && newMember {
		l.useAllocatedID(i)
	}
}

// useAllocatedID removes an ID, and the older ones of the same static member. A delayed join with one of those
// comes from a process that has restarted since, and must not fence its successor.
func (l *lead) useAllocatedID(i int) {
	used := l.allocated[i]
	isSuperseded := func(id allocatedID) bool {
		return used.instance != "" && id.group == used.group && id.instance == used.instance
	}
	older := slices.DeleteFunc(l.allocated[:i], isSuperseded)
	l.allocated = append(older, l.allocated[i+1:]...)
}

// importGroup ignores a request that arrives after the restore, because the group may have been deleted since.
func (m *Machine) importGroup(h group.Host, w *wait, req *call.ImportGroup) {
	switch catalog := h.Catalog(); {
	case catalog.Version() < req.MapVersion:
		m.finish(h, w, nil, model.Reasoned(model.Unavailable, model.ReasonStaleMap, 20*time.Millisecond,
			"the coordinator has metadata version %d, but the request used version %d", catalog.Version(), req.MapVersion))
	case tier.SettingsOf(catalog).Restoring:
		m.submit(h, w, false)
	default:
		m.finish(h, w, &call.Done{}, nil)
	}
}

func (m *Machine) submit(h group.Host, w *wait, newMember bool) bool {
	bytes := m.state.limitFor(w.req, m.config.StateBytes)
	c := &command{kind: kindRequest, request: w.req, namedTopics: w.topics,
		limits: limits{members: m.config.MaxMembers, bytes: bytes, newMember: newMember}}
	name, _ := target(w.req)
	g, _ := m.state.group(name)
	c.startsAging = g.uses == nil
	c.recordsChanges = g.changes == nil && h.Catalog().ClusterVersion() >= compat.V8
	if req, ok := w.req.(*call.ConsumerHeartbeat); ok && req.Share {
		c.mapVersion = h.Catalog().Version()
	}
	proposed := m.propose(h, c)
	if !proposed {
		m.finish(h, w, nil, throttled("the coordinator is not accepting changes right now; try again"))
		return false
	}
	w.sequence = c.sequence
	m.lead.proposed[c.sequence] = w
	return true
}

// applied continues a request after its entry.
func (m *Machine) applied(h group.Host, w *wait, out outcome) {
	w.sequence = 0
	w.resumed = out.resumed
	_, joins := w.req.(*call.JoinGroup)
	_, syncs := w.req.(*call.SyncGroup)
	_, isHeartbeat := w.req.(*call.ConsumerHeartbeat)
	switch {
	case out.err == nil && (joins || syncs):
		m.await(h, w, out.group)
	case out.err == nil && isHeartbeat:
		m.finishHeartbeat(h, w, out.group, out.reassigned)
	default:
		m.finish(h, w, &call.Done{}, out.err)
	}
}

// ReadIndexDone implements group.Machine.
func (m *Machine) ReadIndexDone(h group.Host, ref group.Ref) {
	if m.lead == nil || m.lead.waits[ref] == nil {
		return
	}
	w := m.lead.waits[ref]
	name, _ := target(w.req)
	g, _ := m.state.group(name)
	switch req := w.req.(type) {
	case *call.SyncGroup:
		m.await(h, w, g)
	case *call.GroupHeartbeat:
		m.finish(h, w, &call.Done{}, m.checkClassicHeartbeat(h, g, req))
	case *call.ConsumerHeartbeat:
		m.readHeartbeat(h, w, g, req)
	case *call.GetGroup:
		described, err := m.Describe(req)
		wantsProgress := err == nil && req.Members && req.Offsets
		if wantsProgress {
			g.describeProgress(h, described)
			described.Progress = append(described.Progress, g.describeUncommitted(h, m.unchangedFor(h, g))...)
		}
		if err == nil {
			described.Losses = g.losses.Describe(m.age(h))
		}
		m.finish(h, w, described, err)
	case *call.ListGroups:
		m.finish(h, w, &call.GroupList{Groups: m.list(req)}, nil)
	}
}

// await responds to a join or sync, or holds it for a part of its sender's session. Repetitions renew the session.
func (m *Machine) await(h group.Host, w *wait, g *consumerGroup) {
	resp, pending, err := g.response(w)
	if !pending {
		m.finish(h, w, resp, err)
		return
	}
	_, sender := target(w.req)
	session := g.member(sender.Member).session
	w.group = g
	w.until = h.Now().Add(min(call.MaxGroupWait, session/3))
	g.timers.waiting = append(g.timers.waiting, w)
	m.wakeAt(h, w.until)
}

// release responds to the joins and syncs that need not wait any longer.
func (m *Machine) release(h group.Host, g *consumerGroup) {
	// The timers' round lags until watch runs, so callers must release first.
	phaseChanged := g.timers.round != g.round
	waiting := g.timers.waiting
	g.timers.waiting = nil
	for _, w := range waiting {
		timedOut := w.until <= h.Now()
		if phaseChanged || timedOut {
			resp, pending, err := g.response(w)
			if !pending || timedOut {
				m.finish(h, w, resp, err)
				continue
			}
		}
		g.timers.waiting = append(g.timers.waiting, w)
		m.wakeAt(h, w.until)
	}
}

// response returns the current response to a join or sync.
func (g *consumerGroup) response(w *wait) (resp call.Response, pending bool, err *model.Error) {
	if g.Type == call.GroupConsumer {
		resp, err = g.mixedResponse(w)
		return resp, false, err
	}
	if req, ok := w.req.(*call.SyncGroup); ok {
		m, err := g.current(&req.GroupMemberRef)
		switch {
		case err != nil:
			return nil, false, err
		case g.State == call.GroupPreparing:
			return nil, false, g.rebalancing()
		}
		pending = g.State == call.GroupCompleting
		return &call.GroupSynced{Pending: pending, Assignment: m.assignment}, pending, nil
	}
	m, err := g.sender(&w.req.(*call.JoinGroup).GroupMemberRef)
	switch {
	case err != nil:
		return nil, false, err
	case g.State == call.GroupPreparing:
		return &call.GroupJoined{Member: m.id, Pending: true}, true, nil
	}
	joined := &call.GroupJoined{Member: m.id, Generation: g.Generation, Protocol: g.Protocol, Leader: g.leader}
	if m.id == g.leader {
		joined.Members = g.describeMembers()
		// A static leader that has restarted need not assign: a stable group ignores new assignments.
		joined.SkipAssignment = w.resumed && g.State == call.GroupStable
	}
	return joined, false, nil
}

func (m *Machine) finish(h group.Host, w *wait, resp call.Response, err *model.Error) {
	delete(m.lead.waits, w.ref)
	if err != nil {
		resp = nil
	}
	h.Reply(w.ref, resp, err)
}

// Cancel implements group.Machine.
func (m *Machine) Cancel(_ group.Host, ref group.Ref) {
	if m.lead == nil || m.lead.waits[ref] == nil {
		return
	}
	w := m.lead.waits[ref]
	delete(m.lead.waits, ref)
	delete(m.lead.proposed, w.sequence)
	if w.group != nil {
		w.group.timers.waiting = slices.DeleteFunc(w.group.timers.waiting, func(o *wait) bool { return o == w })
	}
}
