package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
)

// planPushPrincipals follows the consume permission of each push's principal. It marks the changes that block a push or
// resume a blocked one. For a principal that will lack the permission, it sets a declared URL again, which makes the
// caller the principal.
func (p *planner) planPushPrincipals(ctx context.Context, cl *client.Client) {
	if !p.have.isAuthenticated {
		return
	}
	before, after := p.nativeRulesByPrincipal()
	refs := p.pushesAfterwards()
	blocked := p.blockedPushes(ctx, cl, refs, before)
	for _, ref := range refs {
		principal, isCaller := p.pushPrincipal(ref)
		_, isDeclared := p.files.subscriptions[ref]
		mayConsume := principal == "" || after[principal].Allow(auth.Consume, ref)
		// No rule is stored for an admin token file.
		isRevoked := !mayConsume && before[principal].Allow(auth.Consume, ref)
		present := p.runningPushPrincipal(ref)
		if present != "" && !after[present].Allow(auth.Consume, ref) {
			p.markRevocations(before[present], ref, revocationEffect(ref, isDeclared, isCaller))
		}
		switch {
		case blocked[ref] && isCaller:
			p.subscriptionChange(ref).addEffects(p.resumesAsCaller(ref))
		case blocked[ref] && mayConsume:
			p.markGrants(after[principal], ref)
		}
		staysBlocked := blocked[ref] && !isCaller && !mayConsume
		if isDeclared && (isRevoked || staysBlocked) {
			p.takeOverPush(ref, principal, staysBlocked)
		}
	}
}

// blockedPushes returns those of the pushes whose present principal lacks the consume permission. A restored one waits
// for its URL instead.
func (p *planner) blockedPushes(ctx context.Context, cl *client.Client, refs []string, rules map[string]auth.Rules,
) map[string]bool {
	blocked := map[string]bool{}
	var unknown []string // the caller cannot list their principal's rules
	for _, ref := range refs {
		have := p.have.subscriptions[ref]
		_, isDeclared := p.files.subscriptions[ref]
		switch {
		case have.pushPrincipal == "" || have.Push.Restored:
		case rules[have.pushPrincipal].Allow(auth.Consume, ref):
		case p.have.may(auth.Admin, ""):
			blocked[ref] = true
		case isDeclared:
			unknown = append(unknown, ref)
		}
	}
	for _, ref := range p.deniedPushes(ctx, cl, unknown) {
		blocked[ref] = true
	}
	return blocked
}

func (p *planner) subscriptionChange(ref string) *Change {
	for _, c := range p.Changes {
		if c.Kind == subscriptions.noun && c.Name == ref {
			return c
		}
	}
	return &Change{} // the plan has a mistake instead
}

// resumesAsCaller asks, because revoking the permission is how an operator stops a push.
func (p *planner) resumesAsCaller(ref string) []effect {
	return ask("resumes the push with your permissions; it is blocked because %s lacks consume",
		p.have.subscriptions[ref].pushPrincipal)
}

// markGrants marks the new rules that let a blocked push consume again.
func (p *planner) markGrants(rules auth.Rules, ref string) {
	for _, r := range rules {
		if (auth.Rules{r}).Allow(auth.Consume, ref) {
			p.ruleChanges[r].addEffects(ask("resumes the blocked push of %s", ref))
		}
	}
}

// nativeRulesByPrincipal returns the rules that the caller knows of, before and after the changes.
func (p *planner) nativeRulesByPrincipal() (before, after map[string]auth.Rules) {
	before, after = map[string]auth.Rules{}, map[string]auth.Rules{}
	known := p.have.rules
	if !p.have.may(auth.Admin, "") {
		known = p.have.permissions
	}
	for _, r := range known {
		if r.Permission.IsKafka() {
			continue
		}
		before[r.Principal] = append(before[r.Principal], r)
		if !p.revokes(r) {
			after[r.Principal] = append(after[r.Principal], r)
		}
	}
	for r, c := range p.ruleChanges {
		if c.Action == create && !r.Permission.IsKafka() {
			after[r.Principal] = append(after[r.Principal], r)
		}
	}
	return before, after
}

// pushesAfterwards lists the subscriptions that will have a push URL.
func (p *planner) pushesAfterwards() (refs []string) {
	for ref, want := range p.files.subscriptions {
		if want.spec.Push.URL != "" {
			refs = append(refs, ref)
		}
	}
	for ref, have := range p.have.subscriptions {
		_, isDeclared := p.files.subscriptions[ref]
		if !isDeclared && have.Push.URL != "" && !p.prunesSubscription(ref) && !p.verdicts[pushName(ref)].ends {
			refs = append(refs, ref)
		}
	}
	slices.Sort(refs)
	return refs
}

// pushPrincipal returns the principal of a push once the subscriptions have changed. That is the caller or its group
// if the plan sets the URL. It follows core/internal/authz.
func (p *planner) pushPrincipal(ref string) (principal string, isCaller bool) {
	have := p.have.subscriptions[ref]
	want, isDeclared := p.files.subscriptions[ref]
	if !isDeclared || !want.spec.setsPushURL(&have) {
		return have.pushPrincipal, false
	}
	for _, r := range p.have.permissions {
		if (auth.Rules{r}).Allow(auth.Consume, ref) {
			return r.Principal, true
		}
	}
	return "", true
}

// runningPushPrincipal returns the principal whose rules the push depends on before the changes, if any.
func (p *planner) runningPushPrincipal(ref string) string {
	have := p.have.subscriptions[ref]
	if have.Push.URL == "" || have.Push.Restored {
		return ""
	}
	return have.pushPrincipal
}

// revocationEffect asks even if a new URL keeps the push running, because the revocation may be meant to stop it.
func revocationEffect(ref string, isDeclared, setsURL bool) []effect {
	switch {
	case setsURL:
		return ask("does not stop the push of %s, which continues at its new URL with your permissions", ref)
	case isDeclared:
		return ask("blocks the push of %s until apply has made you its principal", ref)
	}
	return ask("blocks the push of %s", ref)
}

// markRevocations marks the rules that let a push consume. The plan must revoke all of them.
func (p *planner) markRevocations(rules auth.Rules, ref string, effects []effect) {
	for _, r := range rules {
		if (auth.Rules{r}).Allow(auth.Consume, ref) {
			p.ruleChanges[r].addEffects(effects)
		}
	}
}

// deniedPushes learns from the status of each push whether its principal lacks the permission.
func (p *planner) deniedPushes(ctx context.Context, cl *client.Client, refs []string) (denied []string) {
	statuses := make([]*tapedeckv1.PushStatus, len(refs))
	var group errgroup.Group
	group.SetLimit(concurrentRequests)
	for i, ref := range refs {
		group.Go(func() error {
			resp, err := cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: ref})
			statuses[i] = resp.GetPushStatus()
			if err != nil { // an unavailable subscription must not prevent the other changes
				statuses[i] = &tapedeckv1.PushStatus{Reason: err.Error()}
			}
			return nil
		})
	}
	_ = group.Wait() // no function fails
	for i, ref := range refs {
		principal := p.have.subscriptions[ref].pushPrincipal
		// The API has no code for the cause.
		isDenied := strings.Contains(statuses[i].GetReason(), fmt.Sprintf("principal %q lacks the consume", principal))
		switch state := statuses[i].GetState(); {
		case state == tapedeckv1.PushState_PUSH_STATE_BLOCKED && isDenied:
			denied = append(denied, ref)
		case state == tapedeckv1.PushState_PUSH_STATE_UNSPECIFIED:
			p.Unmatched = append(p.Unmatched, fmt.Sprintf("cannot tell whether %s may still run the push of %s: %s",
				principal, ref, cmp.Or(statuses[i].GetReason(), "its state is unknown")))
		}
	}
	return denied
}

func (p *planner) takeOverPush(ref, principal string, isBlocked bool) {
	want := p.files.subscriptions[ref]
	req := &tapedeckv1.UpdateSubscriptionRequest{Subscription: ref, Push: want.spec.pushConfig(true)}
	c := &Change{Action: update, Kind: subscriptions.noun, Name: ref, at: want.at, stage: stage{phase: takeOverPush},
		Differences: []Difference{{"push principal", principal + " (lacks consume)", p.have.principal}},
		run:         updateSubscription(req)}
	if isBlocked {
		c.addEffects(p.resumesAsCaller(ref))
	} else {
		c.addEffects(explain("continues the push with your permissions"))
	}
	p.addSubscriptionChange(c, p.lacks(&want.spec, false, true))
}
