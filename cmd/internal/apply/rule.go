package apply

import (
	"fmt"
	"strings"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/auth"
)

// grant is an entry of the section rules. It stands for one rule per permission.
type grant struct {
	auth.Rule   // without Permission
	permissions []auth.Permission
}

var grants = kind[grant]{
	section: "rules",
	noun:    "rule",
	fields: []field[grant]{
		{name: "principal", role: required,
			help:    "NAME, cert:NAME, oidc:SUBJECT or oidc-group:NAME; in a Kafka ACL, * is everyone.",
			value:   bind(plainText[string](), func(g *grant) *string { return &g.Principal }),
			effects: grantedAccess},
		{name: "permissions", api: "permission", role: required,
			help:    "What the principal may do, as in tapedeck acl grant. [] names a principal that has no rule.",
			value:   bind(permissionList, func(g *grant) *[]auth.Permission { return &g.permissions }),
			effects: grantedAccess},
		{name: "resource", role: optional,
			help: "TOPIC, TOPIC/SUBSCRIPTION or group:NAME; a final * matches a prefix. " +
				"A Kafka ACL can also have transactional-id:NAME or cluster:kafka-cluster.",
			value:   bind(plainText[string](), func(g *grant) *string { return &g.Resource }),
			effects: grantedAccess},
	},
}

// permissionsByName has every permission of the API.
var permissionsByName = func() map[string]auth.Permission {
	all := map[string]auth.Permission{}
	for number := range tapedeckv1.Permission_name {
		if p := auth.Permission(number); p != 0 {
			all[p.String()] = p
		}
	}
	return all
}()

var permissionNames = sortedKeys(permissionsByName)

var permissionList = codec[[]auth.Permission]{
	syntax: syntax{isList: true, schema: object{
		"type": []string{"array", "string"}, "items": object{"enum": permissionNames},
	}},
	parse: func(text string) (list []auth.Permission, _ error) {
		if text == "" {
			return nil, nil
		}
		for _, name := range splitList(text) {
			p, ok := permissionsByName[name]
			if !ok {
				return nil, fmt.Errorf("%q is not one of %q", name, permissionNames)
			}
			list = append(list, p)
		}
		return list, nil
	},
	format: func(list []auth.Permission) string {
		var names []string
		for _, p := range list {
			names = append(names, p.String())
		}
		return strings.Join(names, ",")
	},
}

func (g *grant) rules() (rules []auth.Rule) {
	for _, p := range g.permissions {
		r := g.Rule
		r.Permission = p
		rules = append(rules, r)
	}
	return rules
}

// grantsOf combines the rules that differ only in their permission.
func grantsOf(rules []auth.Rule) (list []grant) {
	index := map[auth.Rule]int{}
	for _, r := range rules {
		permission := r.Permission
		r.Permission = 0
		i, ok := index[r]
		if !ok {
			i = len(list)
			index[r] = i
			list = append(list, grant{Rule: r})
		}
		list[i].permissions = append(list[i].permissions, permission)
	}
	return list
}

func rulesFromAPI(in []*tapedeckv1.Rule) (rules auth.Rules) {
	for _, r := range in {
		rules = append(rules, ruleFromAPI(r))
	}
	return rules
}

func ruleFromAPI(r *tapedeckv1.Rule) auth.Rule {
	return auth.Rule{
		Principal:  r.GetPrincipal(),
		Permission: auth.Permission(r.GetPermission()),
		Resource:   r.GetResource(),
	}
}

func ruleToAPI(r auth.Rule) *tapedeckv1.Rule {
	return &tapedeckv1.Rule{
		Principal:  r.Principal,
		Permission: tapedeckv1.Permission(r.Permission),
		Resource:   r.Resource,
	}
}
