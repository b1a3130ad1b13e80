package subscription

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A subscription that nobody used for as long as its settings say is deleted in
// two steps: an entry here finds it unused and holds all requests for it, then
// meta deletes the definition, unless somebody changed it since. What is left
// here goes as after any other deletion.

// RecordClock proposes an entry that changes nothing but the log's time, if that is needed.
func (m *Machine) RecordClock(h group.Host) {
	m.groups.RecordClock(h)
	if l := m.lead; l != nil && m.state.Len() > 0 && l.source.NeedsEntry(group.ReadClocks(h), &l.clock) {
		m.propose(h, &state.UseCommand{}) // no subscription has the ID 0
	}
}

// unused is what unusedAt will say of an entry that is proposed now.
func (m *Machine) unused(h group.Host, st *state.Subscription) time.Duration {
	return st.UnusedAt(m.age(h))
}

// expired says that a subscription was not used for so long that it may go. It says
// so, too, when the age clock stands still since an entry whose time was not to be
// trusted: the next one gets it going, and finds the subscription young.
func (m *Machine) expired(h group.Host, st *state.Subscription, after time.Duration) bool {
	sameAck := func(w *wait) bool { return w.id == st.ID() }
	if _, to := m.letterTopic(h, st); to && len(m.lead.subscription(st.ID()).burials) > 0 {
		return false // a message that is out of attempts waits to be moved
	}
	if tier.SettingsOf(h.Catalog()).Restoring {
		return false // no client can use it yet
	}
	return after > 0 && !st.Ending() && len(st.Members()) == 0 && !st.Pause().On && h.WallTrusted() &&
		h.Now() >= m.returned(after) &&
		(m.unused(h, st) >= after || m.lead.clock.Untrusted) && !slices.ContainsFunc(m.lead.acks, sameAck)
}

// expiry is when to look whether a subscription expired.
func (m *Machine) expiry(h group.Host, st *state.Subscription, after time.Duration) model.Mono {
	if after == 0 || st.Ending() || len(st.Members()) > 0 {
		return model.Never
	}
	left := min(max(after-m.unused(h, st), time.Second), expiryMargin)
	return max(h.Now().Add(left), m.returned(after))
}

// returned is when this leader has given everybody the time to come back.
func (m *Machine) returned(after time.Duration) model.Mono {
	return m.lead.since.Add(min(after, expiryMargin))
}

// watch takes subscriptions that may expire, or need a filter scan, over from their definitions: one that
// nobody ever used has no request to bring it here.
func (m *Machine) watch(h group.Host) {
	m.lead.catalogWasBehind = h.Catalog().Version() < m.state.Dropped()
	for _, def := range h.Catalog().Subscriptions() {
		m.watchOne(h, def)
	}
}

func (m *Machine) watchOne(h group.Host, def *model.Subscription) {
	hasTimer := def.Settings.ExpireWhenUnusedIn > 0 || def.Settings.Filter != ""
	if def.Coordinator == m.config.Group && hasTimer && m.state.Subscription(def.ID) == nil {
		m.lead.subscription(def.ID)
		m.advance(h, def.ID)
	}
}

// end asks meta to delete a subscription that expired, until the catalog says what
// became of it.
func (m *Machine) end(h group.Host, st *state.Subscription, ls *leadSubscription) {
	if !st.Ending() || ls.ending != 0 || h.Now() < ls.endAt {
		return
	}
	m.lastAsk++
	ls.ending = m.lastAsk
	m.lead.asked[ls.ending] = asked{id: st.ID(), ending: true}
	h.Ask(ls.ending, model.MetaGroup, &call.ExpireSubscription{ID: st.ID(), Changed: st.Changed()})
}

func (m *Machine) endAsked(h group.Host, id model.SubscriptionID, ls *leadSubscription) {
	ls.ending, ls.endAt = 0, h.Now().Add(refusedRetry)
	m.advance(h, id)
}

// expireApplied tells the operator.
func (m *Machine) expireApplied(h group.Host, c *state.ExpireCommand) {
	if st := m.state.Subscription(c.ID); st != nil && st.Ending() {
		h.Probe(probe.SubscriptionExpired)
		h.Note(fmt.Sprintf("subscription %s is expiring after %v without use", st.Ref(), c.Unused))
	}
	m.structuralApplied(h, c.ID)
}
