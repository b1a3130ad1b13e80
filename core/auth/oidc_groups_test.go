package auth

import (
	"fmt"
	"slices"
	"testing"
)

func TestAMemberHasTheRulesOfItsGroups(t *testing.T) {
	var rules []Rule
	for _, principal := range []string{"a", "oidc-group:a", "oidc-group:ab", "oidc-group:c", "oidc:a", "oidc:b", "z"} {
		rules = append(rules, Rule{principal, Publish, "t"})
	}
	p := policyWith(t, rules...)
	for want, groups := range map[string][]string{
		"[oidc:a publish t]":                                                {"b", "", "x\noidc-group:a"},
		"[oidc:a publish t oidc-group:a publish t]":                         {"a", "a"},
		"[oidc:a publish t oidc-group:ab publish t oidc-group:c publish t]": {"z", "c", "ab"},
	} {
		if got := fmt.Sprint(p.RulesOf(Caller{Principal: "oidc:a", Groups: GroupsOf(groups...)})); got != want {
			t.Errorf("%q: got %s, want %s", groups, got, want)
		}
	}
	if !slices.Equal(p.Rules, rules) {
		t.Errorf("the policy has changed to %v", p.Rules)
	}
	p.Suspended = true
	if got := p.RulesOf(Caller{Principal: "oidc:a", Groups: GroupsOf("a")}); got != nil {
		t.Errorf("a suspended policy gives %v", got)
	}
}

func TestAGroupHasOnlyRules(t *testing.T) {
	const group = OIDCGroupPrefix + "a"
	for _, c := range []Change{{Op: SetQuota, Quota: Quota{Principal: group}},
		{Op: CreateToken, Token: Token{Hash: HashOf("a"), Principal: group}}} {
		if c.Validate() == nil {
			t.Errorf("%+v is accepted", c)
		}
	}
}

// BenchmarkRulesOfAMember has the most groups that Entra ID puts in a token. Five of them have a rule.
func BenchmarkRulesOfAMember(b *testing.B) {
	var p Policy
	var groups []string
	for i := range 1000 {
		p.Rules = append(p.Rules, Rule{fmt.Sprintf("%s%036d", OIDCGroupPrefix, i*200), Publish, "t"})
	}
	for i := range 200 {
		groups = append(groups, fmt.Sprintf("%036d", i*995))
	}
	caller := Caller{Principal: "oidc:a", Groups: GroupsOf(groups...)}
	for b.Loop() {
		p.RulesOf(caller)
	}
}
