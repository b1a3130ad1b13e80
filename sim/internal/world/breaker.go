package world

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// fewUnproven is the invariant of the circuit breaker. It needs no knowledge of members: a message is certainly not
// proven bad if no later one of its partition was acked, and no ack has arrived since its first attempt, or since its
// first attempt after the breaker has closed.
const fewUnproven = "at most ten unproven dead letters between successes"

const probeBreakerOpen = "circuit breaker open"

// breakerChecks has the subscriptions with a breaker. It is nil for those whose settings have changed, because their
// coordinators learn of that at other times.
type breakerChecks map[model.SubscriptionID]*breakerCheck

type breakerCheck struct {
	settings model.SubscriptionSettings
	applied  uint64
	isOpen   bool

	successes   map[model.ReplicaID]uint64 // as each leader has counted them
	succeededTo map[model.Partition]model.Offset
	period      int // between two successes; from 1
	// periodFrom is the leader's last index at the latest success. Entries up to it may have been proposed before.
	periodFrom uint64
	unproven   int
	messages   map[call.PartitionOffset]failedMessage
}

type failedMessage struct {
	attempts uint32
	period   int // of the attempt that a later success could prove; 0: there is none; -1: it is not known
}

func (checks breakerChecks) observeCatalog(catalog call.Catalog) {
	for _, def := range catalog.Subscriptions() {
		c, isKnown := checks[def.ID]
		switch {
		case !isKnown && def.Settings.HasBreaker() && catalog.ClusterVersion() >= compat.V8:
			checks[def.ID] = &breakerCheck{settings: def.Settings, period: 1, successes: map[model.ReplicaID]uint64{},
				succeededTo: map[model.Partition]model.Offset{}}
		case c == nil || c.settings.MaxAttempts != def.Settings.MaxAttempts || !def.Settings.HasBreaker():
			checks[def.ID] = nil
		}
	}
}

// observeSuccesses follows every step of a coordinator's leader.
func (checks breakerChecks) observeSuccesses(view *replica.View, m *subscription.Machine) {
	for id, c := range checks { // order: they are independent
		if c == nil {
			continue
		}
		count := m.Successes(id)
		if count != 0 && count != c.successes[view.Replica] {
			c.period++
			c.periodFrom = max(c.periodFrom, view.Last)
			c.unproven = 0
			for p, end := range m.SucceededTo(id) {
				c.succeededTo[model.Partition(p)] = max(c.succeededTo[model.Partition(p)], end)
			}
		}
		c.successes[view.Replica] = count
	}
}

// observe takes a subscription's state on any replica.
func (c *breakerCheck) observe(w *World, applied uint64, s *subscription.View) {
	if c == nil || applied <= c.applied {
		return
	}
	period := c.period
	if c.applied < c.periodFrom {
		period = -1
	}
	hasClosed := c.isOpen && !s.IsBreakerOpen
	before := c.messages
	c.applied, c.isOpen, c.messages = applied, s.IsBreakerOpen, map[call.PartitionOffset]failedMessage{}
	for _, f := range s.Failed {
		msg := before[f.PartitionOffset]
		if hasClosed {
			msg.period = 0
		}
		hasFailedAgain := f.Attempts > msg.attempts
		if hasFailedAgain && msg.period == 0 {
			msg.period = period
		}
		isUnproven := msg.period == c.period && f.Offset >= c.succeededTo[f.Partition]
		if hasFailedAgain && f.Attempts == c.settings.MaxAttempts && !f.IsGivenUp && isUnproven {
			c.unproven++
		}
		msg.attempts = f.Attempts
		c.messages[f.PartitionOffset] = msg
	}
	if s.IsBreakerOpen {
		w.Probe(probeBreakerOpen)
	}
	if c.unproven > call.BreakerBudget {
		w.Violate(fewUnproven, "%s has given up %d messages, and none has succeeded since their first attempts", s.Ref,
			c.unproven)
	}
}
