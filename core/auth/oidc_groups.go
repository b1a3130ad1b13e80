package auth

import (
	"slices"
	"sort"
	"strings"
)

// OIDCGroupPrefix starts the principals that stand for all members of a group at the OIDC issuer. Rules can name them,
// but quotas cannot.
const OIDCGroupPrefix = "oidc-group:"

// Groups is a set of group principals: sorted, and one per line, which keeps a Caller comparable.
type Groups string

// GroupsOf returns the set for the names in a token. It leaves out the names that no rule can have.
func GroupsOf(names ...string) Groups {
	var principals []string
	for _, name := range names {
		if principal := OIDCGroupPrefix + name; validateGrantee(principal) == nil {
			principals = append(principals, principal)
		}
	}
	slices.Sort(principals)
	return Groups(strings.Join(slices.Compact(principals), "\n"))
}

// Principals lists the set.
func (g Groups) Principals() []string {
	if g == "" {
		return nil
	}
	return strings.Split(string(g), "\n")
}

// appendGroupRules adds the rules of each group. It does not write to the array of rules.
func (p Policy) appendGroupRules(rules Rules, groups Groups) Rules {
	if groups == "" {
		return rules
	}
	// A token can have hundreds of groups, so each search covers only the rules of the later groups.
	rest := p.Rules[sort.Search(len(p.Rules), func(i int) bool { return p.Rules[i].Principal >= OIDCGroupPrefix }):]
	end := sort.Search(len(rest), func(i int) bool { return !strings.HasPrefix(rest[i].Principal, OIDCGroupPrefix) })
	rest = rest[:end]
	rules = slices.Clip(rules)
	for group := range strings.SplitSeq(string(groups), "\n") {
		rest = rest[sort.Search(len(rest), func(i int) bool { return rest[i].Principal >= group }):]
		for len(rest) > 0 && rest[0].Principal == group {
			rules = append(rules, rest[0])
			rest = rest[1:]
		}
	}
	return rules
}
