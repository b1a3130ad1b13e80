package subscription

import (
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/loss"
	"github.com/tapedeck/tapedeck/core/logtime"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
	"github.com/tapedeck/tapedeck/core/wire"
)

// lead is what a leader remembers; a failover forgets it.
type lead struct {
	origin, sequence uint64               // name this leadership's proposals
	pending          map[uint64]*proposal // by sequence
	waits            map[group.Ref]*wait  // every request held
	asked            map[uint64]asked     // asks of other groups under way
	subscriptions    map[model.SubscriptionID]*leadSubscription
	acks             []*wait // for the next Ack entry
	acking           bool    // one is under way
	leases           []*wait // for the next lease entry
	leasing          bool    // one is under way
	lingering        int     // pulls that wait for something to get, of all subscriptions
	applied          uint64  // entries applied during this leadership
	since            model.Mono
	clock            logtime.Clock // as all that is proposed will leave it
	source           logtime.Source
	overcounts       loss.Overcounts
	wakeAt           model.Mono
	catalogWasBehind bool // watch could take nothing over, so the next change repeats it
}

// proposal is a command under way and who waits for it.
type proposal struct {
	command state.Command
	waits   []*wait
	judged  judgedFailures // nil without a circuit breaker
}

// leadSubscription is the leader's memory of one subscription.
type leadSubscription struct {
	// awaitsSettings says that this leader began without them, so that inherited leases have the longest deadline.
	awaitsSettings bool
	statesVerdicts bool // as last known; see terms

	settings     model.SubscriptionSettings // as last known
	known        bool                       // they were, under this leader
	busy         state.Kind                 // structural command under way; 0: none
	parked       []*wait
	lingering    []*wait         // pulls that found nothing to get
	joins        []state.Joining // asked for, not yet proposed
	leaves       []state.Leaving
	sessions     map[model.MemberID]*session
	delivery     delivery   // see Machine.delivery
	dropped      bool       // raft dropped the last structural proposal
	nextDeadline model.Mono // as last noted
	burials      map[model.Partition]*burial
	notedWaiting bool       // the operator was told that dead letters wait
	ending       uint64     // the ask for its end that is under way; 0: none
	endAt        model.Mono // no other before
	emptyAt      model.Mono // when a pull was last granted nothing

	slowReads map[model.Partition]slowRead
	scans     map[model.Partition]*filterScan
	scanAt    model.Mono // 0: no scan has been planned
	health    healthTracker
	outcomes  healthOutcomes
	resumeAt  model.Mono // the end of a pause
	skips     recentSkips
	breaker   breaker
	successes uint64 // see Machine.Successes

	discarding bool       // a state.DiscardCommand is under way
	discardAt  model.Mono // when to propose one again that raft has dropped
}

// session is a member's.
type session struct {
	joined uint64 // the member's number: another one is another session
	heard  model.Mono
	kept   model.Mono // when it last outlived its timeout; see keepsSession
	// started is when the process began that pulls; 0: it did not say.
	started model.Wall
	ending  bool // its end is under way
	reports bool // it takes part in handovers, as far as this leader knows
	// inherited: it began under an earlier leader, to which it may have reported.
	inherited bool
	client    call.ClientInfo // of its latest pull
	drain     *drain          // nil unless the member is stopping
	work      memberWork
	record    memberRecord
}

// end returns when the session times out.
func (s *session) end(timeout time.Duration) model.Mono { return max(s.heard, s.kept).Add(timeout) }

func newLead(h group.Host, clock logtime.Clock) *lead {
	return &lead{
		origin:        h.Rand(),
		pending:       map[uint64]*proposal{},
		waits:         map[group.Ref]*wait{},
		asked:         map[uint64]asked{},
		subscriptions: map[model.SubscriptionID]*leadSubscription{},
		since:         h.Now(),
		clock:         clock,
		source:        logtime.NewSource(h.Now(), clock.Time),
		wakeAt:        model.Never,
	}
}

// subscription is the memory of one, made when there is none.
func (l *lead) subscription(id model.SubscriptionID) *leadSubscription {
	ls := l.subscriptions[id]
	if ls == nil {
		ls = &leadSubscription{sessions: map[model.MemberID]*session{}, nextDeadline: model.Never, resumeAt: model.Never,
			burials: map[model.Partition]*burial{}, scans: map[model.Partition]*filterScan{}, discardAt: model.Never}
		l.subscriptions[id] = ls
	}
	return ls
}

// ids returns those of the subscriptions in memory, ascending. It allocates once, where slices.Sorted grows its result.
func (l *lead) ids() []model.SubscriptionID {
	// order: sorted below
	ids := slices.AppendSeq(make([]model.SubscriptionID, 0, len(l.subscriptions)), maps.Keys(l.subscriptions))
	slices.Sort(ids)
	return ids
}

// syncSessions makes sessions those of the members there are. A new one begins now.
func (ls *leadSubscription) syncSessions(st *state.Subscription, now model.Mono) {
	sessions := make(map[model.MemberID]*session, len(st.Members()))
	for _, mb := range st.Members() {
		s := ls.sessions[mb.ID()]
		if s == nil || s.joined != mb.Joined() {
			s = &session{joined: mb.Joined(), heard: now, work: memberWork{settledAt: now}}
		}
		sessions[mb.ID()] = s
	}
	ls.sessions = sessions
}

// renew notes that a member was heard of.
func (ls *leadSubscription) renew(m model.MemberID, now model.Mono) {
	if s := ls.sessions[m]; s != nil {
		s.heard = now
	}
}

// leavingNow says whether a member's end is asked for or under way.
func (ls *leadSubscription) leavingNow(m model.MemberID) bool {
	s := ls.sessions[m]
	return s != nil && (s.ending || slices.ContainsFunc(ls.leaves, func(l state.Leaving) bool { return l.Member == m }))
}

// propose hands a command to raft and remembers who waits for it.
func (m *Machine) propose(h group.Host, c state.Command, waits ...*wait) bool {
	l := m.lead
	l.sequence++
	at, untrusted := l.source.Stamp(group.ReadClocks(h), &l.clock)
	p := &proposal{command: c, waits: waits}
	e := state.Entry{
		Header:  state.Header{Origin: l.origin, Sequence: l.sequence, At: at, Untrusted: untrusted},
		Command: m.withReason(h, p),
	}
	l.pending[l.sequence] = p
	if !h.Propose(wire.Encode(&e)) {
		delete(l.pending, l.sequence)
		p.judged.release()
		return false
	}
	l.clock.Move(at, untrusted)
	for _, w := range waits {
		w.proposed = true
	}
	return true
}

// proposeFor proposes what requests wait for; false: they were told to come again.
func (m *Machine) proposeFor(h group.Host, c state.Command, waits ...*wait) bool {
	if m.propose(h, c, waits...) {
		return true
	}
	for _, w := range waits {
		m.finish(h, w, nil, proposalDropped())
	}
	return false
}

func proposalDropped() *model.Error {
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, commitTime,
		"the coordinator is not accepting changes right now; try again")
}

// note sees to it that Tick comes at the latest at this moment.
func (m *Machine) note(h group.Host, at model.Mono) {
	if at < m.lead.wakeAt {
		m.lead.wakeAt = at
		h.Wake(at)
	}
}

// noteDeadline finds when a subscription next needs a Tick.
func (m *Machine) noteDeadline(h group.Host, id model.SubscriptionID) {
	ls, st := m.lead.subscriptions[id], m.state.Subscription(id)
	if ls == nil {
		return
	}
	at := model.Never
	if ls.busy == 0 && (ls.dropped || len(ls.parked) > 0) {
		at = h.Now().Add(commitTime)
	}
	if st != nil {
		at = min(at, m.deadline(h, st, ls))
	}
	// The end of a command under way looks at everything again by itself.
	if at <= h.Now() {
		at = h.Now().Add(commitTime)
	}
	ls.nextDeadline = at
	m.note(h, at)
}

// deadline is the earliest end of a session, of a lease, or of a wait to give a
// partition away.
func (m *Machine) deadline(h group.Host, st *state.Subscription, ls *leadSubscription) model.Mono {
	at, t := model.Never, m.terms(h, st.ID())
	if !ls.known {
		at = h.Now().Add(commitTime)
	}
	for _, mb := range st.Members() {
		if s := ls.sessions[mb.ID()]; s != nil && !s.ending {
			at = min(at, s.end(t.session))
		}
	}
	for _, b := range ls.burials { // the earliest of them, in whatever order
		if b.ask == 0 && !b.busy {
			at = min(at, b.retryAt)
		}
	}
	at = min(at, m.delivery(st).deadline(&t), m.lingerEnd(h, st, ls), ls.resumeAt)
	if t.discards {
		at = min(at, ls.discardAt)
	}
	if m.scope(st).isFilteredAndUnused() {
		at = min(at, ls.scanAt)
	}
	if st.Ending() && ls.ending == 0 {
		at = min(at, ls.endAt)
	}
	return min(at, m.expiry(h, st, t.unused))
}
