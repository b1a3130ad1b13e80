package subscription

import (
	"cmp"
	"maps"
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// delivery is the leader's side of one subscription's mode: orderedDelivery or sharedDelivery.
// It decides who gets which messages and when they are redelivered, and it owns the memory that
// this takes. The Machine handles sessions, waiting requests, proposals and dead letters.
type delivery interface {
	// resume takes over from an earlier leader.
	resume(h group.Host, t *terms)
	// restartTimers repeats the part of resume that depends on the ack deadline.
	restartTimers(h group.Host, t *terms)
	// check runs before any request is served, and rejects those that the mode does not support.
	check(h group.Host, req call.Request) *model.Error

	// grant returns what a member may read. With neither result, the request waits for the
	// structural command in progress.
	grant(h group.Host, w *wait, req *call.Grant, t *terms) (*call.Granted, *model.Error)
	// hasUngranted reports whether a member may read below a granted offset or in another partition.
	hasUngranted(h group.Host, mb *state.Member, granted grantedFrom, t *terms) bool
	// deliver starts to record a delivery. If it asks for a ReadIndex or proposes a skip,
	// finishDeliver follows.
	deliver(h group.Host, w *wait, req *call.Deliver)
	finishDeliver(h group.Host, w *wait, req *call.Deliver)
	// skipped follows an entry that moved cursors up to the start of the log.
	skipped(ranges []call.Range)
	// checkDelivered rejects an ack of undelivered messages, unless Apply does that.
	checkDelivered(w want, ends map[model.Partition]model.Offset) *model.Error
	nack(h group.Host, w *wait, req *call.NackCursors)
	// extend sets the time left for leases to t.ack.
	extend(h group.Host, req *call.ExtendLeases, t *terms) (extendedLeases, *model.Error)
	// report takes a member's report, and returns the partitions of its assignment.
	report(h group.Host, req *call.ReportMember, t *terms) []call.AssignedPartition
	// seeked follows an entry that moved cursors. Consumers that do not learn of it still have the unfinished messages.
	seeked(h group.Host, unfinished []state.DeliveredMessage, t *terms)
	// lapsed follows an entry that counted the attempts of leases which Apply does not know of.
	lapsed(c *state.LapseCommand, out *state.Outcome, nacked bool)
	// partitionChanged and partitionsAdded follow entries that change partitions without a new generation.
	partitionChanged(p model.Partition)
	partitionsAdded()

	// deadline returns when expire or assign next has work.
	deadline(t *terms) model.Mono
	// expire proposes the end of the leases that are due.
	expire(h group.Host)
	// nextChance returns when the passing of time may next give a waiting pull messages.
	nextChance(h group.Host) model.Mono

	// assign returns the partitions that get a new owner now.
	assign(h group.Host) []state.Change
	// awaitsMembers reports whether an ack or a report may allow an assignment, or end the wait after a seek.
	awaitsMembers() bool
	// endSessions returns the attempts to count when sessions end, beyond those that Apply finds.
	endSessions(leaves []state.Leaving, t *terms) []state.Lapse
	// forgetSessions drops the memory of sessions that have ended.
	forgetSessions()
	// processChanged reports that another process pulls under a member's name.
	processChanged(id model.MemberID)

	// firstLease and leaseOf return the zero value if there is no such lease.
	firstLease(p model.Partition) healthLease
	leaseOf(at state.Place) healthLease
	// acked takes an ack of a leased message, before it is proposed.
	acked(now model.Mono, at state.Place)
	// renewUnread returns the call's UnreadExtended.Deliveries.
	renewUnread(h group.Host, req *call.ExtendUnreadLeases) []uint64
	// unreceived counts a member's leases that were lost with one of its streams.
	unreceived(h group.Host, mb *state.Member, t *terms) uint64

	memberStatus(h group.Host, mb *state.Member) memberStatus
	partitionStatus(p model.Partition, limited memberLimits, t *terms) partitionStatus
	audit(a *audit.Report)
}

type memberStatus struct {
	leased     uint64
	partitions []model.Partition // that it owns; must not be changed
	isolated   bool              // it must finish its messages before it gets more
}

type partitionStatus struct {
	leased      uint64
	deliveredAt model.Mono // of the latest delivery
	limit       limit
}

// scope is what both modes work on.
type scope struct {
	m     *Machine
	st    *state.Subscription
	ls    *leadSubscription
	notes *subscriptionNotes
}

func (m *Machine) scope(st *state.Subscription) scope {
	return scope{m, st, m.lead.subscription(st.ID()), m.notes.of(st.ID())}
}

// delivery returns a subscription's mode, which it creates on first use.
func (m *Machine) delivery(st *state.Subscription) delivery {
	ls := m.lead.subscription(st.ID())
	if ls.delivery == nil && st.Shared() {
		ls.delivery = &sharedDelivery{scope: m.scope(st), workers: bySession[competing]{}}
	} else if ls.delivery == nil {
		ls.delivery = &orderedDelivery{scope: m.scope(st), runs: bySession[orderedSession]{}, settleAt: model.Never}
	}
	return ls.delivery
}

// bySession holds a mode's memory of each session, by the session's number.
type bySession[T any] map[uint64]*T

// of returns the memory of a session, or nil if s is nil.
func (b bySession[T]) of(s *session) *T {
	if s == nil {
		return nil
	}
	if b[s.joined] == nil {
		b[s.joined] = new(T)
	}
	return b[s.joined]
}

// prune forgets the sessions that have ended.
func (b bySession[T]) prune(st *state.Subscription) {
	live := make(map[uint64]bool, len(st.Members()))
	for _, mb := range st.Members() {
		live[mb.Joined()] = true
	}
	maps.DeleteFunc(b, func(joined uint64, _ *T) bool { return !live[joined] })
}

// terms are a subscription's settings with the defaults filled in.
type terms struct {
	session, ack           time.Duration
	minBackoff, maxBackoff time.Duration
	member, total          uint64        // messages out at most; total 0: no limit
	attempts               uint32        // 0: without end
	unused                 time.Duration // after which the subscription expires; 0: never

	breaker bool // the circuit breaker is on, and there is an attempt limit
	// statesVerdicts says that the cluster version lets entries have state.Verdicts.
	statesVerdicts bool

	keyed      bool // shared mode keeps the messages of a key in order
	shareGroup bool // a Kafka share group uses the subscription
	discards   bool // see model.SubscriptionSettings.DropsRejected

	// These belong to the pull that is being served; see memberTerms.
	scope  *call.Scope
	credit credit
}

// terms reads a subscription's settings. A node may be without a catalog for a moment, when
// its replica of meta begins again: what was known then holds on, for defaults have no limits.
// Where nothing was, as with who begins to lead there, members have the longest times that
// could be theirs.
func (m *Machine) terms(h group.Host, id model.SubscriptionID) terms {
	ls := m.lead.subscription(id)
	if def, ok := h.Catalog().SubscriptionByID(id); ok {
		ls.settings, ls.known = def.Settings, true
		ls.statesVerdicts = h.Catalog().ClusterVersion() >= compat.V8
		if !ls.statesVerdicts && def.HadPushBreaker() {
			ls.settings.CircuitBreaker = model.On // as the finalization will
		}
	}
	s := ls.settings
	t := terms{
		session:    cmp.Or(s.SessionTimeout, model.DefaultSessionTimeout),
		ack:        cmp.Or(s.AckDeadline, model.DefaultAckDeadline),
		minBackoff: cmp.Or(s.MinBackoff, model.DefaultMinBackoff),
		member:     uint64(cmp.Or(s.MaxInFlightMember, model.DefaultInFlight)),
		total:      uint64(s.MaxInFlight), attempts: s.MaxAttempts, unused: s.ExpireWhenUnusedIn,
		breaker: s.HasBreaker(), statesVerdicts: ls.statesVerdicts,
		keyed: s.KeyOrdered, shareGroup: s.ShareGroup != "", discards: s.DropsRejected(), credit: unlimitedCredit,
	}
	if t.discards && t.attempts == 0 {
		t.attempts = math.MaxUint32 // only a reject exhausts a message
	}
	t.maxBackoff = max(t.minBackoff, cmp.Or(s.MaxBackoff, model.DefaultMaxBackoff))
	t.session = min(max(t.session, call.MinTimeout), call.MaxTimeout)
	t.ack = min(max(t.ack, call.MinTimeout), call.MaxTimeout)
	if !ls.known {
		t.session, t.ack = call.MaxTimeout, call.MaxTimeout
	}
	return t
}

func (t *terms) isLastAttempt(f *state.Failure) bool { return f.Attempts()+1 == t.attempts }

// backoff is how long a message that came back this often waits.
func (t *terms) backoff(attempts uint32) time.Duration {
	return state.Backoff(t.minBackoff, t.maxBackoff, attempts)
}
