package access

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestTheTokensOfCommonIssuers(t *testing.T) {
	keycloak := claims{"aud": []string{"tapedeck", "account"}, "azp": "cli", "typ": "Bearer",
		"groups":          []string{"/shop/billing", "/On Call"},
		"realm_access":    claims{"roles": []string{"default", "operator"}},
		"resource_access": claims{"tapedeck": claims{"roles": []string{"reader"}}}}
	sources := claims{"src1": claims{"endpoint": "https://graph.invalid/users/ann/getMemberObjects"}}
	const entraGroup = "5581e43f-6096-41d4-8ffa-04e560bab39d"
	for name, c := range map[string]struct {
		claim, separator string
		token            claims
		want             []string
		omitted          bool
	}{
		"Keycloak's groups":       {claim: "groups", token: keycloak, want: []string{"/On Call", "/shop/billing"}},
		"Keycloak's realm roles":  {claim: "realm_access.roles", token: keycloak, want: []string{"default", "operator"}},
		"Keycloak's client roles": {claim: "resource_access.tapedeck.roles", token: keycloak, want: []string{"reader"}},
		"no flag":                 {token: keycloak},
		"Okta": {claim: "groups", want: []string{"Everyone", "Team A"}, token: claims{"ver": 1, "cid": "0oa1",
			"sub": "ann@example.com", "scp": []string{"openid"}, "groups": []string{"Team A", "Everyone"}}},
		"Entra ID": {claim: "groups", want: []string{entraGroup},
			token: claims{"ver": "2.0", "groups": []string{entraGroup}}},
		"Entra ID's overflow": {claim: "groups", omitted: true,
			token: claims{"_claim_names": claims{"groups": "src1"}, "_claim_sources": sources}},
		"Entra ID's overflow in the implicit flow": {claim: "groups", omitted: true, token: claims{"hasgroups": true}},
		"Entra ID's roles despite an overflow": {claim: "roles", want: []string{"Reader"},
			token: claims{"_claim_names": claims{"groups": "src1"}, "_claim_sources": sources, "roles": []string{"Reader"}}},
		"Cognito's access token": {claim: "cognito:groups", want: []string{"team-a"},
			token: claims{"aud": nil, "client_id": "tapedeck", "token_use": "access", "cognito:groups": []string{"team-a"}}},
		"Cognito's ID token": {claim: "cognito:groups", want: []string{"team-a"},
			token: claims{"token_use": "id", "cognito:groups": []string{"team-a"}}},
		"a URL as the claim": {claim: "https://example.com/groups", want: []string{"a"},
			token: claims{"https://example.com/groups": "a"}},
		"a client ID with dots": {claim: "resource_access.td.example.com.roles", want: []string{"a"},
			token: claims{"resource_access": claims{"td": claims{}, "td.example.com": claims{"roles": "a"}}}},
		"Zitadel": {claim: "urn:zitadel:iam:org:project:roles", want: []string{"ops", "reader"},
			token: claims{"urn:zitadel:iam:org:project:roles": claims{
				"reader": claims{"1": "a.example.com", "2": "b.example.com"}, "ops": claims{"1": "a.example.com"}}}},
		"one string": {claim: "groups", separator: ",", want: []string{"Team A", "b"},
			token: claims{"groups": "b, Team A,"}},
		"one string without a separator": {claim: "groups", want: []string{"x,admins"}, token: claims{"groups": "x,admins"}},
		"a list despite a separator": {claim: "groups", separator: ",", want: []string{"x,admins"},
			token: claims{"groups": []string{"x,admins"}}},
		"a user without groups": {claim: "groups"},
	} {
		f := newFixture(t, oidcConfig{GroupsClaim: c.claim, GroupsSeparator: c.separator})
		caller, err := f.verify(f.sign(c.token))
		var got []string
		for _, principal := range caller.Groups.Principals() {
			got = append(got, strings.TrimPrefix(principal, auth.OIDCGroupPrefix))
		}
		if err != nil || !slices.Equal(got, c.want) || caller.GroupsOmitted != c.omitted {
			t.Errorf("%s: got the groups %q, omitted: %t, error: %v", name, got, caller.GroupsOmitted, err)
		}
	}
}

func TestTheMostGroupsOfEntraIDFitInAToken(t *testing.T) {
	f := newFixture(t, oidcConfig{GroupsClaim: "groups"})
	groups := make([]string, 200)
	for i := range groups {
		groups[i] = fmt.Sprintf("%036d", i)
	}
	caller, err := f.verify(f.sign(claims{"groups": groups, "others": strings.Repeat("x", 2000)}))
	if got := len(caller.Groups.Principals()); err != nil || got != len(groups) {
		t.Errorf("got %d groups and %v", got, err)
	}
}

func TestOnlyCognitosAccessTokensNeedNoAudience(t *testing.T) {
	f := newFixture(t, oidcConfig{})
	f.expect(model.Unauthenticated, claims{"aud": nil})
	f.expect(model.Unauthenticated, claims{"aud": nil, "client_id": "tapedeck"})
	f.expect(model.Unauthenticated, claims{"aud": nil, "client_id": "other", "token_use": "access"})
	f.expect(model.Unauthenticated, claims{"aud": "other", "client_id": "tapedeck", "token_use": "access"})
}

func TestAClaimWithoutNamesIsRefused(t *testing.T) {
	f := newFixture(t, oidcConfig{GroupsClaim: "groups"})
	f.expect(model.Unauthenticated, claims{"groups": claims{"roles": []string{"a"}}})
	f.expect(model.Unauthenticated, claims{"groups": claims{"account": claims{"roles": []string{"a"}}}})
	f.expect(model.Unauthenticated, claims{"groups": []any{"a", 1}})
}
