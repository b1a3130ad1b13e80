package apply

import (
	"context"
	"fmt"
	"strings"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
)

func (p *planner) planSubscriptions() {
	graph := p.checkReferences()
	p.checkNames()
	for ref, want := range p.files.subscriptions {
		have, exists := p.have.subscriptions[ref]
		c := &Change{Kind: subscriptions.noun, Name: ref, at: want.at, stage: graph.stage(want.spec.topic(), false)}
		switch {
		case p.have.orphans[ref]:
			p.found.addf(want.at, "subscription %s belongs to a deleted topic; delete it first", ref)
		case exists:
			p.updateSubscription(c, &have, want)
		case p.have.permissions.ShowSubscription(ref):
			p.createSubscription(c, &want.spec)
		default: // it may exist
			p.found.addf(want.at, "principal %q has no permission on subscription %s", p.have.principal, ref)
		}
	}
	for _, ref := range sortedKeys(p.have.subscriptions) {
		if have := p.have.subscriptions[ref]; p.prunesSubscription(ref) {
			p.deleteSubscription(&have, graph.stage(have.topic(), true))
		}
	}
}

func (p *planner) prunesSubscription(ref string) bool {
	_, isDeclared := p.files.subscriptions[ref]
	have := p.have.subscriptions[ref]
	switch {
	case isDeclared || p.options.excepts(ref):
		return false
	case p.prunesTopic(have.topic()):
		return true
	case have.creator != "":
		return false // its client would create it again at the end of the topic, and skip its backlog
	}
	return p.files.has(subscriptions.section) && p.options.prunes(ref)
}

// checkReferences checks the topics of the subscriptions that will exist, and returns their dead-letter routes.
func (p *planner) checkReferences() *deadLetterGraph {
	graph := newDeadLetterGraph()
	for _, ref := range sortedKeys(p.have.subscriptions) {
		s := p.have.subscriptions[ref]
		if _, isDeclared := p.files.subscriptions[ref]; isDeclared || p.prunesSubscription(ref) {
			continue
		}
		graph.add(&s, source{})
		if p.prunesTopic(s.topic()) {
			p.found.addf(source{}, "--prune would delete topic %s, although --prune-except keeps %s; "+
				"declare the topic, or have that subscription deleted first", s.topic(), ref)
		}
		if _, exists := p.have.topics[s.DeadLetterTopic]; exists && p.prunesTopic(s.DeadLetterTopic) {
			p.found.addf(source{}, "--prune would delete topic %s, the dead-letter topic of %s; declare it",
				s.DeadLetterTopic, ref)
		}
	}
	for _, ref := range sortedKeys(p.files.subscriptions) {
		d := p.files.subscriptions[ref]
		graph.add(&d.spec, d.at.of("dead-letter-topic"))
		p.checkTopicExists(d.at.of("name"), d.spec.topic())
		if d.spec.DeadLetterTopic != "" {
			p.checkTopicExists(d.at.of("dead-letter-topic"), d.spec.DeadLetterTopic)
		}
	}
	graph.rank(func(at source, cycle []string) {
		p.found.addf(at, "dead-letter-topic would create a cycle: %s", strings.Join(cycle, " -> "))
	})
	return graph
}

func (p *planner) checkTopicExists(at source, name string) {
	_, isDeclared := p.files.topics[name]
	_, exists := p.have.topics[name]
	switch {
	case isDeclared:
	case exists && p.prunesTopic(name):
		p.found.addf(at, "--prune would delete topic %s, which this subscription needs; declare it", name)
	case !exists && p.have.permissions.ShowTopic(name):
		hint := ""
		const mostHints = 10 // each compares the name with all topics
		if len(p.found) < mostHints {
			if near := model.Closest(name, append(sortedKeys(p.files.topics), sortedKeys(p.have.topics)...)); near != "" {
				hint = fmt.Sprintf("; did you mean %q?", near)
			}
		}
		p.found.addf(at, "topic %s is neither in the files nor in the cluster%s", name, hint)
	}
}

// canComparePush records a mistake unless the cluster has shown enough of a subscription's push settings.
func (p *planner) canComparePush(have *subscription, want declared[subscription]) bool {
	isHidden := have.Push.URL != "" && want.spec.Push.URL != "" && !p.have.may(auth.Manage, have.ref)
	if isHidden {
		p.found.addf(want.at, "comparing the push settings of %s needs the manage permission", have.ref)
	}
	return !isHidden
}

// lacks returns the permissions that the caller needs and does not have to change a subscription, including
// its dead letters or its push requests. It follows core/internal/authz.
func (p *planner) lacks(s *subscription, changesDeadLetters, changesPush bool) (missing auth.Rules) {
	need := func(permission auth.Permission, resource string) {
		if !p.have.may(permission, resource) {
			missing = append(missing, auth.Rule{Permission: permission, Resource: resource})
		}
	}
	need(auth.Manage, s.ref)
	if changesDeadLetters || changesPush {
		need(auth.Consume, s.ref)
	}
	if changesDeadLetters {
		need(auth.Publish, s.DeadLetterTopic)
	}
	return missing
}

func (p *planner) addSubscriptionChange(c *Change, missing auth.Rules) {
	for _, r := range missing {
		p.need(c, r.Permission, r.Resource)
	}
	p.add(c)
}

func (p *planner) createSubscription(c *Change, want *subscription) {
	c.Action = create
	want.pushOrigin = p.pushOrigin(want)
	c.Differences = subscriptions.initialSettings(want)
	if want.signed {
		c.Differences = append(c.Differences, Difference{Field: "push-secret-file", To: signedText(true)})
	}
	c.addEffects(subscriptions.effects(&subscriptions.defaults, want))
	c.definition = want.request()
	c.run = want.create
	p.needDeclaredGroup(c, want.DeclaredGroup)
	p.addSubscriptionChange(c, p.lacks(want, want.DeadLetterTopic != "", want.Push.URL != ""))
}

func (p *planner) updateSubscription(c *Change, have *subscription, d declared[subscription]) {
	refuseImmutable(p, &subscriptions, have.ref, have, d)
	if !p.canComparePush(have, d) {
		return
	}
	want := d.spec.reachableFrom(have)
	if err := want.validate(); err != nil {
		p.found = append(p.found, subscriptions.refusal(d.at, err))
	}
	req := want.updateRequest(have)
	c.Differences = subscriptions.differences(have, &want, setting)
	if have.Push.Restored && want.Push.URL == have.Push.URL {
		c.Differences = append(c.Differences, Difference{"push-url", "restored", redactURL(string(want.Push.URL))})
	}
	if secret := want.secretDifference(have); secret != nil {
		c.Differences = append(c.Differences, *secret)
	}
	if len(c.Differences) == 0 {
		return
	}
	c.Action = update
	c.addEffects(subscriptions.effects(have, &want))
	if want.expiresSooner(have) {
		c.Losses = append(c.Losses, p.retentionLosses(have)...)
	}
	c.definition = want.request()
	c.run = updateSubscription(req)
	p.needDeclaredGroup(c, req.GetDeclaredShareGroup())
	reroutes := req.Filter != nil || req.MaxDeliveryAttempts != nil || req.DeadLetterTopic != nil ||
		req.CircuitBreaker != nil
	changesDeadLetters := want.DeadLetterTopic != "" && reroutes
	changesPush := want.Push.URL != "" && (req.Push != nil || req.Filter != nil)
	p.addSubscriptionChange(c, p.lacks(&want, changesDeadLetters, changesPush))
}

func (p *planner) deleteSubscription(have *subscription, at stage) {
	ref := have.ref
	c := &Change{Action: remove, Kind: subscriptions.noun, Name: ref, stage: at,
		Losses: []string{"deletes its cursors and snapshots"},
		run: func(ctx context.Context, cl *client.Client) ([]string, error) {
			return nil, cl.DeleteSubscription(ctx, ref)
		}}
	p.need(c, auth.Manage, ref)
	p.add(c)
}

// retentionLosses describes what a topic deletes once a subscription no longer extends its retention.
func (p *planner) retentionLosses(gone *subscription) []string {
	t, exists := p.have.topics[gone.topic()]
	if gone.minRetention == 0 || !exists {
		return nil
	}
	if want, isDeclared := p.files.topics[t.name]; isDeclared {
		t = want.spec
	}
	kept, _ := t.retentionLimits()
	for _, ref := range p.have.extenders[t.name] {
		other := p.have.subscriptions[ref]
		want, isDeclared := p.files.subscriptions[ref]
		// Two subscriptions that both go must not count on each other.
		goes := isDeclared && want.spec.expiresSooner(&other)
		if !goes {
			kept = max(kept, other.minRetention)
		}
	}
	if gone.minRetention <= kept {
		return nil
	}
	return []string{fmt.Sprintf("deletes messages of %s older than %s, because this subscription extends their retention",
		t.name, formatDuration(kept))}
}
