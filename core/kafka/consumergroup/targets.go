package consumergroup

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file computes and applies the target assignments of groups of the consumer type. The leader computes them,
// because they depend on its catalog. It proposes one at a time for a group, so members that join together share one.

const (
	// planBudget is the work after which a tick starts on no further group, in steps of a few nanoseconds.
	planBudget = 4 << 20
	// stepsPerPartition estimates the work for a partition of a plan, apart from the search for its member.
	stepsPerPartition = 50
	// catalogRetry is how long planning waits for a catalog that lags.
	catalogRetry = 100 * time.Millisecond
	// refusalRetry is how long it waits after an assignment for which there was no room.
	refusalRetry = 5 * time.Second
)

// plan is a target assignment.
type plan struct {
	epoch       int32  // of the group for whose members it was computed
	mapVersion  uint64 // of the catalog
	fingerprint uint64 // of the members' topics in that catalog
	limitBytes  int    // see limits
	topics      []namedTopic
	targets     [][]call.PartitionID // in the order of the members, which only a new epoch changes
}

func codePlan(c *wire.Codec, v **plan) {
	if c.Decoding {
		*v = &plan{}
	}
	p := *v
	wire.Int(c, &p.epoch)
	wire.Uint(c, &p.mapVersion)
	wire.Uint(c, &p.fingerprint)
	wire.Int(c, &p.limitBytes)
	codeNamedTopics(c, &p.topics)
	wire.Slice(c, &p.targets, func(c *wire.Codec, t *[]call.PartitionID) { wire.Slice(c, t, call.CodePartitionID) })
}

// planner is the leader's memory of a group's plans.
type planner struct {
	resolver patternResolver
	checked  uint64 // the version of the definitions for which the assignment was last found to be current
	retryAt  model.Mono
	refusal  *model.Error // of the last plan
}

// record takes the outcome of a plan.
func (p *planner) record(now model.Mono, refusal *model.Error) {
	p.checked, p.retryAt, p.refusal = 0, 0, refusal
	if refusal != nil {
		p.resolver = patternResolver{} // no room accounts for its matches
		p.retryAt = now.Add(refusalRetry)
	}
}

// needsPlan reports whether the group's assignment may be out of date. After a change of the catalog, the timer that
// looks for deleted topics leads here too.
func (g *consumerGroup) needsPlan(catalog call.Catalog) bool {
	hasConsumers := g.Type == call.GroupConsumer && len(g.members) > 0
	return hasConsumers && (g.State == call.GroupAssigning || g.planner.checked != catalog.DefinitionsVersion())
}

// proposePlan proposes a new assignment if the group needs one.
func (m *Machine) proposePlan(h group.Host, g *consumerGroup, budget *int) {
	p, now, catalog := &g.planner, h.Now(), h.Catalog()
	if !g.needsPlan(catalog) || now < p.retryAt {
		return
	}
	// An earlier leader can have assigned topics that this catalog lacks. A restore adds topics in any order.
	if catalog.Version() < m.state.mapVersion || tier.SettingsOf(catalog).Restoring {
		p.retryAt = now.Add(catalogRetry)
		return
	}
	p.retryAt = now.Add(time.Millisecond)
	if *budget <= 0 {
		return
	}
	subscriptions := make([]topicSubscription, len(g.members))
	for i, mb := range g.members {
		subscriptions[i] = mb.consumer.subscription
	}
	topics, complete := p.resolver.Resolve(catalog, subscriptions, budget)
	if !complete {
		return
	}
	if g.State != call.GroupAssigning && fingerprint(topics) == g.fingerprint {
		p.checked, p.refusal = catalog.DefinitionsVersion(), nil
		return
	}
	next := g.computePlan(topics, budget)
	next.mapVersion = catalog.Version()
	next.limitBytes = m.state.limitForMembers(g.Name, g.owner, m.config.StateBytes)
	// Apply decides, but an assignment that is too large should not fill the log.
	l := limits{room: m.state.roomFor(g, true, g.owner, next.limitBytes)}
	if refusal := g.draft().applyPlan(next, l); refusal != nil {
		p.record(now, refusal)
		return
	}
	p.retryAt = now.Add(repeatAfter)
	m.propose(h, &command{kind: kindAssign, group: g.Name, plan: next})
}

func (g *consumerGroup) computePlan(topics [][]*model.Topic, budget *int) *plan {
	subscribers := make([]subscriber, len(g.members))
	for i, m := range g.members {
		subscribers[i] = subscriber{ID: m.id, Instance: m.instance, Topics: topics[i], Target: m.consumer.Target}
	}
	assign := assignorNamed(g.Protocol)
	p := &plan{epoch: g.Generation, fingerprint: fingerprint(topics), targets: assign(subscribers)}
	for _, t := range topicsOf(subscribers) {
		p.topics = append(p.topics, namedTopic{t.ID, t.Name})
		*budget -= len(t.Partitions) * (stepsPerPartition + len(g.members))
	}
	return p
}

// applyPlan sets the members' targets, unless the plan is late or repeated.
func (g *consumerGroup) applyPlan(p *plan, l limits) *model.Error {
	isCurrent := g.Type == call.GroupConsumer && p.epoch == g.Generation && len(p.targets) == len(g.members)
	if !isCurrent || g.State != call.GroupAssigning && p.fingerprint == g.fingerprint {
		return nil
	}
	draft := g.draft()
	if g.State != call.GroupAssigning {
		draft.raiseEpoch() // the topics have changed
	}
	draft.assignmentEpoch, draft.fingerprint = draft.Generation, p.fingerprint
	draft.topics = slices.Clone(p.topics)
	for i, old := range g.members {
		next := g.successor(old, old.id)
		next.consumer.Target = p.targets[i]
		draft.members[i] = next
		for _, held := range old.consumer.Held {
			name, _ := g.topicName(held.Topic)
			draft.topics = insertTopic(draft.topics, namedTopic{held.Topic, name})
		}
	}
	draft.round++
	draft.updateState()
	return g.adopt(draft, l)
}

func insertTopic(sorted []namedTopic, t namedTopic) []namedTopic {
	i, found := slices.BinarySearchFunc(sorted, t, compareNamedTopics)
	if found {
		return sorted
	}
	return slices.Insert(sorted, i, t)
}
