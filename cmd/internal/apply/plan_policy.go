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
	if p.manages(grants.section) {
		p.grantRules()
		p.revokeRules()
		p.noteKeptRules()
	}
	if p.manages(quotas.section) {
		p.planQuotas()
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
			continue
		}
		at := p.files.rules[r]
		change := auth.Change{Op: auth.GrantPermission, Rule: r}
		policy, err := policies[r.Principal].Apply(&change, 0)
		if err != nil {
			p.found.addf(at, "%v", err)
		}
		policies[r.Principal] = policy
		p.addRuleChange(r, &Change{Action: create, at: at, stage: stage{phase: grantRules},
			definition: &call.ChangePolicy{Change: change},
			run: func(ctx context.Context, cl *client.Client) ([]string, error) {
				return nil, cl.GrantPermission(ctx, ruleToAPI(r))
			}})
	}
}

func (p *planner) revokeRules() {
	for _, r := range p.have.rules {
		if _, isDeclared := p.files.rules[r]; isDeclared || !p.prune.covers(r.Resource) {
			continue
		}
		p.addRuleChange(r, &Change{Action: remove, stage: stage{phase: revokeRules},
			run: func(ctx context.Context, cl *client.Client) ([]string, error) {
				return nil, cl.RevokePermission(ctx, ruleToAPI(r))
			}})
	}
	staysAdmin := slices.ContainsFunc(p.have.permissions, func(r auth.Rule) bool {
		return r.Permission == auth.Admin && !p.revokes(r)
	})
	if !staysAdmin {
		p.found.addf(p.files.sections[grants.section],
			"--prune would revoke the admin permission of %q, which this command needs; declare that rule", p.have.principal)
	}
}

func (p *planner) revokes(r auth.Rule) bool {
	c := p.ruleChanges[r]
	return c != nil && c.Action == remove
}

func (p *planner) planQuotas() {
	for principal, want := range p.files.quotas {
		have, exists := p.have.quotas[principal]
		if have == want.spec {
			continue
		}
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
		p.add(c)
	}
	// A quota is for the whole cluster, not for the resources with some prefix.
	if !p.prune.covers("") {
		return
	}
	for principal := range p.have.quotas {
		if _, isDeclared := p.files.quotas[principal]; !isDeclared {
			p.add(&Change{Action: remove, Kind: quotas.noun, Name: principal, stage: stage{phase: changeQuotas, step: 1},
				run: func(ctx context.Context, cl *client.Client) ([]string, error) {
					return nil, cl.DeleteQuota(ctx, principal)
				}})
		}
	}
}
