package apply

import (
	"context"
	"slices"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
)

// This file plans what follows from the origins of grants: it ends the grants that have left the files, and keeps
// the cluster's records of the others current.

// originsToRecord returns what the cluster should store for a grant that the given files declare.
func (p *planner) originsToRecord(ofFiles ...string) []string {
	switch {
	case !p.have.recordsOrigins:
		return nil
	case p.options.Name != "":
		return []string{p.options.Name}
	}
	return ofFiles
}

// pushOrigin returns what the cluster should store for a declared subscription.
func (p *planner) pushOrigin(want *subscription) string {
	if origins := p.originsToRecord(want.pushOrigin); want.Push.URL != "" && len(origins) > 0 {
		return origins[0]
	}
	return ""
}

// hasDroppedRule reports whether only these files have granted a rule, and have stopped declaring it.
func (p *planner) hasDroppedRule(r auth.Rule) bool {
	_, isDeclared := p.files.rules[r]
	origins := p.have.ruleOrigins[r]
	isForeign := func(origin string) bool { return !p.ownOrigins[origin] }
	return !isDeclared && len(origins) > 0 && !slices.ContainsFunc(origins, isForeign)
}

// hasDroppedPush reports whether these files have set up a push, and have stopped declaring its subscription.
func (p *planner) hasDroppedPush(ref string) bool {
	_, isDeclared := p.files.subscriptions[ref]
	have := p.have.subscriptions[ref]
	return !isDeclared && have.Push.URL != "" && p.ownOrigins[have.pushOrigin] && !p.prunesSubscription(ref)
}

type runFunc = func(context.Context, *client.Client) (warnings []string, err error)

// grantRule grants a rule for each origin, or without one.
func grantRule(r auth.Rule, origins []string) runFunc {
	return func(ctx context.Context, cl *client.Client) ([]string, error) {
		if len(origins) == 0 {
			return nil, cl.GrantPermission(ctx, ruleToAPI(r))
		}
		for _, origin := range origins {
			if err := cl.DeclareRule(ctx, ruleToAPI(r), origin); err != nil {
				return nil, err
			}
		}
		return nil, nil
	}
}

// withdrawRule leaves the rule in place if other files have come to declare it since the plan was made.
func withdrawRule(r auth.Rule, origins []string) runFunc {
	return func(ctx context.Context, cl *client.Client) ([]string, error) {
		for _, origin := range origins {
			if err := cl.WithdrawRule(ctx, ruleToAPI(r), origin); err != nil && !isNotFound(err) {
				return nil, err
			}
		}
		return nil, nil
	}
}

func updateSubscription(req *tapedeckv1.UpdateSubscriptionRequest) runFunc {
	return func(ctx context.Context, cl *client.Client) ([]string, error) {
		resp, err := cl.UpdateSubscription(ctx, req)
		return resp.GetWarnings(), err
	}
}

func (p *planner) addRecord(kind, name string, at phase, run runFunc) {
	p.records = append(p.records, &Change{Action: update, Kind: kind, Name: name, stage: stage{phase: at}, run: run})
}

// recordRuleOrigins covers the rules that exist and stay.
func (p *planner) recordRuleOrigins() {
	for _, r := range p.have.rules {
		// The cluster refuses to grant a wildcard again. It matches nobody.
		if p.revokes(r) || auth.RefuseWildcard(r.Principal) != nil {
			continue
		}
		var wanted []string
		if ofFiles := p.files.ruleOrigins[r]; len(ofFiles) > 0 {
			wanted = p.originsToRecord(ofFiles...)
		}
		stored := p.have.ruleOrigins[r]
		missing := slices.DeleteFunc(slices.Clone(wanted), func(o string) bool { return slices.Contains(stored, o) })
		if len(missing) > 0 {
			p.addRecord(grants.noun, r.String(), grantRules, grantRule(r, missing))
		}
		isCurrent := func(origin string) bool { return !p.ownOrigins[origin] || slices.Contains(wanted, origin) }
		if outdated := slices.DeleteFunc(slices.Clone(stored), isCurrent); len(outdated) > 0 {
			p.addRecord(grants.noun, r.String(), revokeRules, withdrawRule(r, outdated))
		}
	}
}

// checkRulesWithoutOrigin refuses to overlook a rule from before cluster version 8, which these files may have granted.
func (p *planner) checkRulesWithoutOrigin() {
	var unknown []string
	for _, r := range p.have.rules {
		_, isDeclared := p.files.rules[r]
		switch {
		case isDeclared || p.revokes(r) || len(p.have.ruleOrigins[r]) > 0 || auth.RefuseWildcard(r.Principal) != nil:
		case !p.options.KeepUndeclared:
			unknown = append(unknown, "rule "+r.String())
		case p.have.recordsOrigins:
			p.addRecord(grants.noun, r.String(), grantRules, grantRule(r, nil))
		}
	}
	if len(unknown) > 0 {
		p.found.addf(source{}, "cannot tell whether these files have granted the following, which are from before "+
			"cluster version 8:\n%s\nremove those that should end with tapedeck acl revoke, and pass --keep-undeclared "+
			"to keep the rest", indented(unknown))
	}
}

// planPushOrigins stops the pushes that have left the files, and records the origins of the declared ones.
func (p *planner) planPushOrigins() {
	for _, ref := range sortedKeys(p.have.subscriptions) {
		have := p.have.subscriptions[ref]
		want, isDeclared := p.files.subscriptions[ref]
		_, isOnDeclaredTopic := p.files.topics[have.topic()]
		hasNoOrigin := have.Push.URL != "" && have.pushOrigin == "" && have.creator == ""
		switch {
		case isDeclared:
			origin := p.pushOrigin(&want.spec)
			if origin != have.pushOrigin && p.have.may(auth.Manage, ref) {
				p.addRecord(subscriptions.noun, ref, changeSubscriptions,
					updateSubscription(&tapedeckv1.UpdateSubscriptionRequest{Subscription: ref, PushSource: &origin}))
			}
		case p.hasDroppedPush(ref):
			p.stopPush(&have)
		case hasNoOrigin && isOnDeclaredTopic && !p.prunesSubscription(ref):
			p.Unmatched = append(p.Unmatched, "no file declares the push of "+ref+", which keeps posting")
		}
	}
}

// stopPush keeps the subscription, because deleting its cursors needs --prune.
func (p *planner) stopPush(have *subscription) {
	c := &Change{Action: update, Kind: subscriptions.noun, Name: have.ref, stage: stage{phase: changeSubscriptions},
		Differences: []Difference{{"push-url", redactURL(string(have.Push.URL)), "none"}},
		run: updateSubscription(&tapedeckv1.UpdateSubscriptionRequest{
			Subscription: have.ref, Push: &tapedeckv1.PushConfig{Url: new("")}, PushSource: new(""),
		})}
	c.addEffects(explain("stops the push, which has left the files; the subscription and its backlog stay"))
	p.need(c, auth.Manage, have.ref)
	p.add(c)
}
