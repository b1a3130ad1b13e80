package apply

import (
	"context"
	"slices"
	"strings"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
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

// pushOrigins returns the stored origins of a push, oldest first. Its label has one on each line.
func (s *subscription) pushOrigins() []string {
	if s.Push.URL == "" {
		return nil
	}
	return strings.FieldsFunc(s.pushOrigin, func(r rune) bool { return r == '\n' })
}

// pushOrigin returns the label that the cluster should store for a declared subscription.
func (p *planner) pushOrigin(want *subscription) string {
	wanted := p.originsToRecord(want.pushOrigin)
	if want.Push.URL == "" || len(wanted) == 0 {
		return ""
	}
	have := p.have.subscriptions[want.ref]
	origins := slices.DeleteFunc(have.pushOrigins(), func(origin string) bool {
		return origin != wanted[0] && (origin == noFileOrigin || p.replaces(origin))
	})
	if !slices.Contains(origins, wanted[0]) {
		origins = append(origins, wanted[0])
	}
	// A full label forgets the oldest origins.
	for len(origins) > 1 && len(strings.Join(origins, "\n")) > model.MaxLabelValueBytes {
		origins = origins[1:]
	}
	return strings.Join(origins, "\n")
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
		v := p.verdicts[ruleName(r)]
		if v.isKept && p.have.recordsOrigins {
			p.addRecord(grants.noun, r.String(), grantRules, grantRule(r, nil))
		}
		outdated := v.withdrawn
		if len(wanted) > 0 {
			isCurrent := func(origin string) bool { return slices.Contains(wanted, origin) || !p.replaces(origin) }
			outdated = slices.DeleteFunc(slices.Clone(stored), isCurrent)
		}
		if len(outdated) > 0 {
			p.addRecord(grants.noun, r.String(), revokeRules, withdrawRule(r, outdated))
		}
	}
}

// planPushOrigins stops the pushes that have left the files, and records the origins of the others.
func (p *planner) planPushOrigins() {
	for _, ref := range sortedKeys(p.have.subscriptions) {
		have := p.have.subscriptions[ref]
		want, isDeclared := p.files.subscriptions[ref]
		v := p.verdicts[pushName(ref)]
		label := have.pushOrigin
		switch {
		case isDeclared:
			label = p.pushOrigin(&want.spec)
		case v.ends:
			p.stopPush(&have)
		case v.isKept && p.have.recordsOrigins:
			label = noFileOrigin
		case len(v.withdrawn) > 0:
			isWithdrawn := func(origin string) bool { return slices.Contains(v.withdrawn, origin) }
			label = strings.Join(slices.DeleteFunc(have.pushOrigins(), isWithdrawn), "\n")
		}
		if label != have.pushOrigin && p.have.may(auth.Manage, ref) {
			p.addRecord(subscriptions.noun, ref, changeSubscriptions,
				updateSubscription(&tapedeckv1.UpdateSubscriptionRequest{Subscription: ref, PushSource: &label}))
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
