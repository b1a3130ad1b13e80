package access

import (
	"fmt"
	"strings"

	"github.com/tapedeck/tapedeck/core/auth"
)

// groupsOf reads the groups in a claim. Issuers leave the claim out for a user without groups.
func (c oidcConfig) groupsOf(claims map[string]any) (groups auth.Groups, omitted bool, _ error) {
	if c.GroupsClaim == "" {
		return "", false, nil
	}
	var list []any
	switch value := findClaim(claims, c.GroupsClaim).(type) {
	case nil:
		return "", omitsGroups(claims, c.GroupsClaim), nil
	case []any:
		list = value
	case string:
		return auth.GroupsOf(c.splitGroups(value)...), false, nil
	default:
		list = []any{value}
	}
	var names []string
	for _, value := range list {
		if name, isText := value.(string); isText {
			names = append(names, name)
			continue
		}
		roles, isRoles := zitadelRoles(value)
		if !isRoles {
			return "", false, fmt.Errorf("the OIDC token's %q claim is not a list of names; "+
				"set --oidc-groups-claim to such a list, with dots for a nested one", c.GroupsClaim)
		}
		names = append(names, roles...)
	}
	return auth.GroupsOf(names...), false, nil
}

// splitGroups needs the operator's word. Some issuers send a single group without a list, and the group "x,admins"
// must not pass for admins.
func (c oidcConfig) splitGroups(text string) (names []string) {
	if c.GroupsSeparator == "" {
		return []string{text}
	}
	for name := range strings.SplitSeq(text, c.GroupsSeparator) {
		names = append(names, strings.TrimSpace(name))
	}
	return names
}

// zitadelRoles returns the keys of {"ROLE": {"ORGANIZATION ID": "DOMAIN"}}. The keys of other objects, such as
// Keycloak's resource_access, are not roles.
func zitadelRoles(value any) (roles []string, ok bool) {
	byRole, ok := value.(map[string]any)
	for role, value := range byRole {
		organizations, _ := value.(map[string]any)
		if len(organizations) == 0 {
			return nil, false
		}
		for _, domain := range organizations {
			if _, isText := domain.(string); !isText {
				return nil, false
			}
		}
		roles = append(roles, role)
	}
	return roles, ok
}

// findClaim prefers a claim with the whole name, which can be a URL, to a path such as realm_access.roles.
func findClaim(claims map[string]any, path string) any {
	if value, ok := claims[path]; ok {
		return value
	}
	// Any name in the path can contain dots, as Keycloak's client IDs often do.
	for i := range len(path) {
		nested, isObject := claims[path[:i]].(map[string]any)
		if path[i] != '.' || !isObject {
			continue
		}
		if value := findClaim(nested, path[i+1:]); value != nil {
			return value
		}
	}
	return nil
}

// omitsGroups recognizes what Entra ID sends in place of too many groups: a reference to another service, as in
// section 5.6.2 of OpenID Connect Core, or a flag. Nodes do not follow the reference.
func omitsGroups(claims map[string]any, claim string) bool {
	references, _ := claims["_claim_names"].(map[string]any)
	hasFlag := claims["hasgroups"] == true || claims["hasgroups"] == "true"
	return references[claim] != nil || (claim == "groups" && hasFlag)
}
