package authn

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/auth"
)

// groupsOf reads the groups in a claim. Issuers leave the claim out for a user without groups.
func groupsOf(claims map[string]any, claim string) (groups auth.Groups, omitted bool, _ error) {
	if claim == "" {
		return "", false, nil
	}
	var list []any
	switch value := findClaim(claims, claim).(type) {
	case nil:
		return "", omitsGroups(claims, claim), nil
	case []any:
		list = value
	default: // some issuers send a single group without a list
		list = []any{value}
	}
	names := make([]string, len(list))
	for i, value := range list {
		name, isText := value.(string)
		if !isText {
			return "", false, fmt.Errorf("the OIDC token's %q claim is not a list of names; see --oidc-groups-claim", claim)
		}
		names[i] = name
	}
	return auth.GroupsOf(names...), false, nil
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
