package apply

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/auth"
)

// The state is made up, because only a cluster before version 8 stores a rule without an origin.
func TestARuleOfUnknownOriginFailsThePlan(t *testing.T) {
	files, err := load(t, "rules: [{principal: kept, permissions: monitor}]")
	must(t, err)
	rules := []auth.Rule{{Principal: "gone", Permission: auth.Admin}, {Principal: "kept", Permission: auth.Monitor}}
	for _, isUpgraded := range []bool{false, true} {
		plan := func(options Options) *planner {
			p := &planner{Plan: Plan{files: files, options: options}, ruleChanges: map[auth.Rule]*Change{}, have: &state{
				caller:         caller{isAuthenticated: true, permissions: auth.Rules{{Permission: auth.Admin}}},
				rules:          rules,
				recordsOrigins: isUpgraded,
			}}
			p.judgeGrants()
			p.planPolicy()
			return p
		}
		wantError(t, plan(Options{}).found.err(), "\n  rule gone admin\nremove", "--keep-undeclared")
		kept := plan(Options{KeepUndeclared: true})
		must(t, kept.found.err())
		if len(kept.Changes) > 0 || (len(kept.records) == 2) != isUpgraded {
			t.Errorf("upgraded %t: the changes are %v, and the records %v", isUpgraded, kept.Changes, kept.records)
		}
	}
}
