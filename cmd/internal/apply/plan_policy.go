package apply

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
)

func (p *planner) planPolicy() {
	before := len(p.Changes)
	if p.options.RevokeUndeclared && len(p.options.Prune) == 0 { // pruning has the same check
		for _, file := range p.files.blank {
			p.found.addf(file, "the file has no section, so --revoke-undeclared could revoke what it should declare")
		}
	}
	if p.manages(grants.section) {
		p.grantRules()
		p.revokeRules()
		p.noteKeptRules()
	} else if p.options.RevokeUndeclared && !p.files.has(grants.section) {
		p.found.addf(source{}, "--revoke-undeclared needs a file with the section rules")
	} else if p.have.may(auth.Admin, "") {
		p.revokeRules() // the last rule may have taken its section with it
	}
	p.recordRuleOrigins()
	if p.manages(quotas.section) {
		p.planQuotas()
	}
	// Only a section that needs admin names principals, so the caller has read their rules and quotas.
	p.listRemainingRules()
	p.listRemainingQuotas()
	p.noteACLsForEveryone()
	if len(p.files.rules) > 0 && !p.have.recordsOrigins {
		p.Notes = append(p.Notes, "the cluster cannot record what these files grant until tapedeck cluster upgrade")
	}
	if len(p.Changes) > before && !p.have.isAuthenticated {
		p.Notes = append(p.Notes,
			"authentication is off; rules and quotas take effect once the nodes run with --admin-token-file")
	}
}

// manages reports whether the files have a section that the caller may compare. Without the section, nothing of
// its kind is pruned: an admin who applies a team's files must not revoke that team's rules.
func (p *planner) manages(section string) bool {
	at, ok := p.files.sections[section]
	if ok && !p.have.may(auth.Admin, "") {
		p.found.addf(at, "principal %q lacks the admin permission, which the section %s needs", p.have.principal, section)
		return false
	}
	return ok
}

func (p *planner) grantRules() {
	exists := map[auth.Rule]bool{}
	// A policy of each principal's own finds the limit on its rules, at a small cost per rule.
	policies := map[string]auth.Policy{}
	for _, r := range p.have.rules {
		exists[r] = true
		policies[r.Principal] = auth.Policy{Rules: append(policies[r.Principal].Rules, r)}
	}
	byText := func(a, b auth.Rule) int { return cmp.Compare(a.String(), b.String()) }
	for _, r := range slices.SortedFunc(maps.Keys(p.files.rules), byText) {
		if exists[r] {
			p.noteWildcard(r.Principal, "the rule "+r.String())
			continue
		}
		at := p.files.rules[r]
		if err := auth.RefuseWildcard(r.Principal); err != nil {
			p.found = append(p.found, grants.refusal(at, err))
			continue
		}
		change := auth.Change{Op: auth.GrantPermission, Rule: r}
		policy, err := policies[r.Principal].Apply(&change, 0)
		if err != nil {
			p.found.addf(at, "%v", err)
		}
		policies[r.Principal] = policy
		c := &Change{Action: create, at: at, stage: stage{phase: grantRules},
			definition: &call.ChangePolicy{Change: change},
			run:        grantRule(r, p.originsToRecord(p.files.ruleOrigins[r]...))}
		c.addEffects(grants.effects(&grants.defaults, &grant{r, []auth.Permission{r.Permission}}))
		p.addRuleChange(r, c)
	}
}

// noteWildcard warns of an unchanged rule or quota that only an earlier release accepts.
func (p *planner) noteWildcard(principal, subject string) {
	if auth.RefuseWildcard(principal) != nil {
		p.Notes = append(p.Notes, subject+" matches nobody, because principals have no wildcards")
	}
}

// revokesByFlag reports whether --prune or --revoke-undeclared revokes a rule, whatever its origin.
func (p *planner) revokesByFlag(r auth.Rule) bool {
	_, isDeclared := p.files.rules[r]
	isNamed := p.files.principals[r.Principal]
	isCovered := p.options.prunes(r.Resource) || (isNamed && p.options.RevokeUndeclared)
	return isCovered && !isDeclared && p.files.HasRules()
}

func (p *planner) revokeRules() {
	for _, r := range p.have.rules {
		c := &Change{Action: remove, stage: stage{phase: revokeRules}}
		switch {
		case p.revokesByFlag(r):
			c.run = func(ctx context.Context, cl *client.Client) ([]string, error) {
				return nil, cl.RevokePermission(ctx, ruleToAPI(r))
			}
		case p.verdicts[ruleName(r)].ends:
			c.run = withdrawRule(r, p.have.ruleOrigins[r])
		default:
			continue
		}
		p.addRuleChange(r, c)
	}
	staysAdmin := slices.ContainsFunc(p.have.permissions, func(r auth.Rule) bool {
		return r.Permission == auth.Admin && !p.revokes(r)
	})
	if !staysAdmin {
		cause := "apply"
		if p.options.prunes("") {
			cause = "--prune"
		} else if p.options.RevokeUndeclared {
			cause = "--revoke-undeclared"
		}
		p.found.addf(p.files.sections[grants.section],
			"%s would revoke the admin permission of %q, which this command needs; declare that rule", cause, p.have.principal)
	}
}

// listRemainingRules finds the undeclared rules that the plan keeps, because another set of files may declare them.
func (p *planner) listRemainingRules() {
	for _, r := range p.have.rules {
		_, isDeclared := p.files.rules[r]
		switch {
		case isDeclared || p.revokes(r):
		case p.files.principals[r.Principal]:
			p.Undeclared = append(p.Undeclared, r)
		case p.files.HasRules():
			p.RulesOfOthers++
		}
	}
}

// listRemainingQuotas finds the undeclared quotas that the plan keeps. --revoke-undeclared leaves them alone, because
// deleting a quota can lift a limit.
func (p *planner) listRemainingQuotas() {
	for _, principal := range sortedKeys(p.have.quotas) {
		_, isDeclared := p.files.quotas[principal]
		isPruned := p.files.has(quotas.section) && p.prunesQuota(principal)
		// In a rule, * names the Kafka ACLs for everyone, not the default quota.
		isNamed := p.files.principals[principal] && principal != auth.DefaultQuota
		switch {
		case isDeclared || isPruned:
		case isNamed:
			p.UndeclaredQuotas = append(p.UndeclaredQuotas, principal)
		case p.files.has(quotas.section):
			p.QuotasOfOthers++
		}
	}
}

// noteACLsForEveryone says that the principals of the files have further access through Kafka.
func (p *planner) noteACLsForEveryone() {
	remains := func(r auth.Rule) bool { return r.Principal == auth.Everyone && !p.revokes(r) }
	namesOthers := len(p.files.principals) > 0 && !p.files.principals[auth.Everyone]
	if namesOthers && slices.ContainsFunc(p.have.rules, remains) {
		p.Unmatched = append(p.Unmatched,
			`undeclared Kafka ACLs apply to every principal; to compare them, name the principal "*" in the section rules`)
	}
}

func (p *planner) revokes(r auth.Rule) bool {
	c := p.ruleChanges[r]
	return c != nil && c.Action == remove
}

func (p *planner) planQuotas() {
	for _, principal := range sortedKeys(p.files.quotas) {
		want := p.files.quotas[principal]
		have, exists := p.have.quotas[principal]
		if have == want.spec {
			p.noteWildcard(principal, "the quota of "+principal)
			continue
		}
		if err := auth.RefuseWildcard(principal); err != nil {
			p.found = append(p.found, quotas.refusal(want.at, err))
			continue
		}
		if !exists && principal != auth.DefaultQuota {
			have = p.defaultQuota()
		}
		p.refuseOmittedLimits(&have, want)
		c := &Change{Action: create, Kind: quotas.noun, Name: principal, Differences: quotas.initialSettings(&want.spec),
			at: want.at, stage: stage{phase: changeQuotas},
			definition: &call.ChangePolicy{Change: auth.Change{Op: auth.SetQuota, Quota: want.spec}},
			run: func(ctx context.Context, cl *client.Client) ([]string, error) {
				return nil, cl.SetQuota(ctx, quotaToAPI(want.spec))
			}}
		if exists {
			c.Action = update
			c.Differences = quotas.differences(&have, &want.spec, setting)
		}
		c.addEffects(quotas.effects(&have, &want.spec))
		p.add(c)
	}
	for principal, have := range p.have.quotas {
		if !p.prunesQuota(principal) {
			continue
		}
		c := &Change{Action: remove, Kind: quotas.noun, Name: principal, stage: stage{phase: changeQuotas, step: 1},
			run: func(ctx context.Context, cl *client.Client) ([]string, error) {
				return nil, cl.DeleteQuota(ctx, principal)
			}}
		remaining := p.defaultQuota()
		remaining.Principal = principal
		c.addEffects(quotas.effects(&have, &remaining))
		p.add(c)
	}
}

// refuseOmittedLimits keeps a quota that names one limit from lifting the others of the default quota.
func (p *planner) refuseOmittedLimits(have *auth.Quota, want declared[auth.Quota]) {
	fallback := p.defaultQuota()
	for _, f := range quotas.fields {
		isLimited := func(q *auth.Quota) bool { return f.value.get(q) != f.value.get(&quotas.defaults) }
		if !want.at.has(f.name) && isLimited(have) && isLimited(&fallback) {
			p.found.addf(want.at, "the quota of %s omits %s, which the quota * limits to %s; give a value, or 0 for unlimited",
				want.spec.Principal, f.name, f.value.get(&fallback))
		}
	}
}

// prunesQuota needs the prefix *, because a quota is for the whole cluster.
func (p *planner) prunesQuota(principal string) bool {
	_, isDeclared := p.files.quotas[principal]
	return !isDeclared && p.options.prunes("")
}

// defaultQuota returns the quota that a principal without its own will have.
func (p *planner) defaultQuota() auth.Quota {
	if want, isDeclared := p.files.quotas[auth.DefaultQuota]; isDeclared || p.prunesQuota(auth.DefaultQuota) {
		return want.spec
	}
	return p.have.quotas[auth.DefaultQuota]
}
