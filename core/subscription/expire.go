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
	"github.com/tapedeck/tapedeck/core/wire"
)

// A subscription that nobody used for as long as its settings say is deleted in
// two steps: an entry here finds it unused and holds all requests for it, then
// meta deletes the definition, unless somebody changed it since. What is left
// here goes as after any other deletion.

const (
	// A leader looks for unused subscriptions this often at least: their settings'
	// time is the log's, and the wall clock may have moved.
	expiryLook = time.Minute
	// comeBack is how long a new leader waits before it calls any unused: who could
	// not reach it during an outage has so long to return.
	comeBack = time.Minute
	// endAgain is the pause before meta is asked once more.
	endAgain = 500 * time.Millisecond
)

// useCommand takes in that a definition was changed or made again, or records other use.
type useCommand struct {
	id      model.SubscriptionID
	changed uint64
}

// expireCommand ends a subscription that was not used for so long, if it was not.
type expireCommand struct {
	id      model.SubscriptionID
	changed uint64
	unused  time.Duration
}

func (*useCommand) kind() kind    { return kindUse }
func (*expireCommand) kind() kind { return kindExpire }

// Code implements wire.Coder.
func (v *useCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.id)
	wire.Uint(c, &v.changed)
}

// Code implements wire.Coder.
func (v *expireCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.id)
	wire.Uint(c, &v.changed)
	c.Duration(&v.unused)
}

// use finds a subscription for what somebody asks of it; nil: there is none.
func (s *state) use(id model.SubscriptionID) *subscription {
	sub := s.subscriptions[id]
	if sub != nil {
		sub.used = s.clock.Aged
	}
	return sub
}

// unusedAt says how long nobody used a subscription when the age clock shows aged.
// Whoever is a member uses it, and a dead letter on its way is still to arrive. A paused one waits for its operator.
func (s *subscription) unusedAt(aged model.Wall) time.Duration {
	moving := func(p partition) bool { return p.letters.move != nil }
	if len(s.members) > 0 || s.pause.on || slices.ContainsFunc(s.partitions, moving) {
		return 0
	}
	return time.Duration(aged - s.used)
}

func (v *useCommand) apply(s *state) outcome {
	if sub := s.use(v.id); sub != nil && v.changed > sub.changed {
		sub.changed, sub.ending = v.changed, false
	}
	return outcome{}
}

func (v *expireCommand) apply(s *state) outcome {
	sub := s.subscriptions[v.id]
	if sub != nil && sub.changed == v.changed && sub.unusedAt(s.clock.Aged) >= v.unused {
		sub.ending = true
	}
	return outcome{}
}

// RecordClock proposes an entry that changes nothing but the log's time, if that is needed.
func (m *Machine) RecordClock(h group.Host) {
	m.groups.RecordClock(h)
	if l := m.lead; l != nil && len(m.state.subscriptions) > 0 && l.source.NeedsEntry(h, &l.clock) {
		m.propose(h, &useCommand{}) // no subscription has the ID 0
	}
}

// unused is what unusedAt will say of an entry that is proposed now.
func (m *Machine) unused(h group.Host, st *subscription) time.Duration {
	return st.unusedAt(m.age(h))
}

// expired says that a subscription was not used for so long that it may go. It says
// so, too, when the age clock stands still since an entry whose time was not to be
// trusted: the next one gets it going, and finds the subscription young.
func (m *Machine) expired(h group.Host, st *subscription, after time.Duration) bool {
	sameAck := func(w *wait) bool { return w.id == st.id }
	if _, to := m.letterTopic(h, st); to && len(m.lead.subscription(st.id).burials) > 0 {
		return false // a message that is out of attempts waits to be moved
	}
	if tier.SettingsOf(h.Catalog()).Restoring {
		return false // no client can use it yet
	}
	return after > 0 && !st.ending && len(st.members) == 0 && !st.pause.on && h.WallTrusted() &&
		h.Now() >= m.returned(after) &&
		(m.unused(h, st) >= after || m.lead.clock.Untrusted) && !slices.ContainsFunc(m.lead.acks, sameAck)
}

// expiry is when to look whether a subscription expired.
func (m *Machine) expiry(h group.Host, st *subscription, after time.Duration) model.Mono {
	if after == 0 || st.ending || len(st.members) > 0 {
		return model.Never
	}
	left := min(max(after-m.unused(h, st), time.Second), expiryLook)
	return max(h.Now().Add(left), m.returned(after))
}

// returned is when this leader has given everybody the time to come back.
func (m *Machine) returned(after time.Duration) model.Mono {
	return m.lead.since.Add(min(after, comeBack))
}

// watch takes subscriptions that may expire over from their definitions: one that
// nobody ever used has no request to bring it here.
func (m *Machine) watch(h group.Host) {
	m.lead.catalogWasBehind = h.Catalog().Version() < m.state.dropped
	for _, def := range h.Catalog().Subscriptions() {
		m.watchOne(h, def)
	}
}

func (m *Machine) watchOne(h group.Host, def *model.Subscription) {
	if def.Coordinator == m.config.Group && def.Settings.ExpireWhenUnusedIn > 0 && m.state.subscriptions[def.ID] == nil {
		m.lead.subscription(def.ID)
		m.advance(h, def.ID)
	}
}

// end asks meta to delete a subscription that expired, until the catalog says what
// became of it.
func (m *Machine) end(h group.Host, st *subscription, ls *leadSubscription) {
	if !st.ending || ls.ending != 0 || h.Now() < ls.endAt {
		return
	}
	m.lastAsk++
	ls.ending = m.lastAsk
	m.lead.asked[ls.ending] = asked{id: st.id, ending: true}
	h.Ask(ls.ending, model.MetaGroup, &call.ExpireSubscription{ID: st.id, Changed: st.changed})
}

func (m *Machine) endAsked(h group.Host, id model.SubscriptionID, ls *leadSubscription) {
	ls.ending, ls.endAt = 0, h.Now().Add(endAgain)
	m.advance(h, id)
}

// expireApplied tells the operator.
func (m *Machine) expireApplied(h group.Host, c *expireCommand) {
	if st := m.state.subscriptions[c.id]; st != nil && st.ending {
		h.Probe(probe.SubscriptionExpired)
		h.Note(fmt.Sprintf("subscription %s is expiring after %v without use", st.ref, c.unused))
	}
	m.structuralApplied(h, c.id)
}
