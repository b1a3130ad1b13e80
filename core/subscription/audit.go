package subscription

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// Audit checks that the state would load from a snapshot, and that the leader's memory agrees with it.
func (m *Machine) Audit(a *audit.Report) {
	m.groups.Audit(a)
	for st := range m.state.All() { // order: see audit.Report
		if err := st.Check(); err != nil {
			a.Require(st.Ref()+": "+err.Error(), false)
		}
	}
	a.AtMost("subscriptions with notes", len(m.notes), m.state.Len())
	l := m.lead
	if l == nil {
		return
	}
	pulls := 0
	for id, ls := range l.subscriptions { // order: see audit.Report
		pulls += len(ls.lingering)
		ls.audit(a, m.state.Subscription(id))
	}
	for _, w := range l.waits { // order: see audit.Report
		a.Require("a coordinator forgets finished requests", !w.gone)
	}
	a.Equal("waiting pulls", l.lingering, pulls)
	a.AtMost("waiting pulls", pulls, m.config.Waiting/2)
	a.AtMost("coordinator requests", len(l.waits), m.config.Waiting)
	a.Require("acks and leases wait only for a proposal",
		(l.acking || len(l.acks) == 0) && (l.leasing || len(l.leases) == 0))
	a.AwaitsEntry("a coordinator's leader", len(l.pending) > 0 || l.acking || l.leasing)
	a.HeldCalls += len(l.waits)
	a.Pending("coordinator requests", len(l.waits)+pulls)
	a.Pending("coordinator proposals", len(l.pending)+audit.Count(l.acking, l.leasing))
	a.Pending("calls by coordinators", len(l.asked))
}

func (ls *leadSubscription) audit(a *audit.Report, st *state.Subscription) {
	a.Pending("membership changes", len(ls.parked)+len(ls.joins)+len(ls.leaves)+audit.Count(ls.busy != 0))
	a.Pending("dead letters", len(ls.burials))
	ls.auditFlags(a)
	if st == nil {
		a.Pending("state of deleted subscriptions", 1)
		return
	}
	a.Equal("sessions", len(ls.sessions), len(st.Members()))
	for _, mb := range st.Members() {
		a.Require("each member has its session", ls.sessions[mb.ID()] != nil && ls.sessions[mb.ID()].joined == mb.Joined())
	}
	if ls.delivery != nil {
		ls.delivery.audit(a)
	}
	ls.auditTimers(a, st)
}

func (ls *leadSubscription) auditFlags(a *audit.Report) {
	a.AwaitsEntry("a change of a subscription", ls.busy != 0)
	a.AwaitsEntry("a discard", ls.discarding)
	a.AwaitsEntry("a circuit breaker", ls.breaker.isResetting || ls.breaker.unattributed.proposed > 0)
	for _, s := range ls.sessions { // order: see audit.Report
		a.AwaitsEntry("a session", s.ending || s.record.proposed > 0)
	}
	for _, b := range ls.burials { // order: see audit.Report
		a.AwaitsEntry("a dead letter", b.busy)
	}
}

// auditTimers checks that sessions and an unused subscription end without further requests.
func (ls *leadSubscription) auditTimers(a *audit.Report, st *state.Subscription) {
	if !ls.known || ls.busy != 0 { // the apply of a structural command sets the timer again
		return
	}
	timeout := cmp.Or(ls.settings.SessionTimeout, model.DefaultSessionTimeout)
	timeout = min(max(timeout, call.MinTimeout), call.MaxTimeout)
	for _, s := range ls.sessions { // order: see audit.Report
		if !s.ending {
			a.Deadline("a session", s.end(timeout), commitTime)
		}
	}
	if ls.settings.ExpireWhenUnusedIn > 0 && len(st.Members()) == 0 && !st.Ending() {
		a.Deadline("a subscription's expiry", a.Now().Add(expiryMargin), 0)
	}
}

// auditLeases checks the leader's memory of each partition.
func (d *orderedDelivery) auditLeases(a *audit.Report) {
	for p := range d.partitions {
		mem, part := &d.partitions[p], &d.st.Partitions()[p]
		if mem.fence != part.Fence() {
			continue // it is void, and reset at its next use
		}
		// The next use also raises both ends to the cursor.
		delivered := max(mem.delivered, part.Cursor())
		a.Require("only delivered messages are leased", mem.leased <= delivered)
		a.Require("pulls go on within the delivered messages", mem.position <= delivered)
		a.AwaitsEntry("the expiry of an ordered lease", mem.lapsing)
		for i := 0; i < len(mem.leases) && !mem.lapsing; i++ {
			a.Deadline("an ordered lease", mem.leases[i].deadline, commitTime)
		}
	}
}

func (d *sharedDelivery) auditLeases(a *audit.Report) {
	a.Deadline("a shared lease", d.deadline(nil), commitTime)
	for p := range model.Partition(len(d.st.Partitions())) {
		part := d.noted(p)
		a.AwaitsEntry("the expiry of a shared lease", part.notes.timers.HasExpiring(part.Leases()))
	}
}
