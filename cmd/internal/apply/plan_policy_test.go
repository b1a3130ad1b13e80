package apply

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/auth"
)

func TestUndeclaredRulesAreListedOrRevoked(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	admin.apply(`rules:
- {principal: a, permissions: [consume, manage], resource: a.*}
- {principal: b, permissions: consume, resource: "*"}
- {principal: emptied, permissions: monitor}
- {principal: limited, permissions: monitor}
- {principal: unnamed, permissions: admin}
- {principal: "*", permissions: kafka-read, resource: z}`)
	const narrowed = `
quotas: [{principal: limited}, {principal: "*"}]
rules:
- {principal: a, permissions: [consume], resource: a.*}
- {principal: b, permissions: consume, resource: b.*}
- {principal: emptied, permissions: []}`
	admin.apply(narrowed, "b.*")
	plan, err := admin.plan(narrowed, "b.*")
	admin.wantNoChanges(plan, err)
	wantText(t, fmt.Sprint(plan.Undeclared), "[a manage a.* b consume * emptied monitor limited monitor]")
	plan, err = admin.plan(narrowed)
	must(t, err)
	wantText(t, fmt.Sprint(plan.Unmatched),
		`[undeclared Kafka ACLs apply to every principal; to compare them, name the principal "*" in the section rules]`)

	revoke := Options{RevokeUndeclared: true}
	wantText(t, admin.applyWith(narrowed, revoke),
		"delete rule a manage a.*\ndelete rule b consume *\ndelete rule emptied monitor\ndelete rule limited monitor")
	_, err = admin.planWith("quotas: [{principal: a}]", revoke)
	wantError(t, err, "--revoke-undeclared needs a file with the section rules")
	files, err := Load([]string{directory(t, "a.yaml", narrowed, "b.yaml", "# emptied by mistake")}, nil)
	must(t, err)
	_, err = NewPlan(t.Context(), admin.Client, files, revoke)
	wantError(t, err, "the file has no section")
	_, err = admin.as("unnamed").planWith("rules: [{principal: unnamed, permissions: monitor}]", revoke)
	wantError(t, err, `--revoke-undeclared would revoke the admin permission of "unnamed"`)
}

// probe is a request that needs one permission. The resources do not exist, so it changes nothing.
type probe struct{ permission, resource string }

var probes = []probe{
	{"publish", "a.x"}, {"publish", "a.y"}, {"publish", "b"},
	{"consume", "a.x"}, {"consume", "a.y"}, {"consume", "b"}, {"consume", "a.x/s"},
	{"manage", "a.x"}, {"manage", "a.y"}, {"manage", "b"}, {"manage", "a.x/s"}, {"manage", "group:g"},
	{"monitor", ""}, {"admin", ""},
}

// drawnResources has, for each resource of a rule, the resources of the probes that it includes.
var drawnResources = map[string][]string{
	"*": {"a.x", "a.y", "b", "a.x/s", "group:g"}, "a.*": {"a.x", "a.y", "a.x/s"}, "a.x": {"a.x", "a.x/s"},
	"b": {"b"}, "a.x/s": {"a.x/s"}, "group:*": {"group:g"},
}

// request returns the procedure and the body.
func (p probe) request() (string, string) {
	topic, subscription := fmt.Sprintf(`{"topic":%q}`, p.resource), fmt.Sprintf(`{"subscription":%q}`, p.resource)
	isSubscription := strings.Contains(p.resource, "/")
	switch {
	case p.permission == "admin":
		return "AuthService/ListQuotas", "{}"
	case p.permission == "monitor":
		return "AdminService/GetCluster", "{}"
	case p.permission == "publish":
		return "PubSubService/Publish", fmt.Sprintf(`{"topic":%q,"messages":[{}]}`, p.resource)
	case p.permission == "consume" && isSubscription:
		return "PubSubService/Pull", subscription
	case p.permission == "consume":
		return "PubSubService/Fetch", topic
	case isSubscription:
		return "AdminService/DeleteSubscription", subscription
	case p.resource == "group:g":
		return "GroupService/DeleteGroup", `{"group":"g"}`
	}
	return "AdminService/DeleteTopic", topic
}

func (u user) isAllowed(p probe) bool {
	procedure, body := p.request()
	url := "http://" + strings.TrimPrefix(u.addresses[0], "http://") + "/tapedeck.v1." + procedure
	req, err := http.NewRequestWithContext(u.t.Context(), http.MethodPost, url, strings.NewReader(body))
	must(u.t, err)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+u.token)
	resp, err := http.DefaultClient.Do(req)
	must(u.t, err)
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	must(u.t, err)
	isMissing := resp.StatusCode == http.StatusNotFound && strings.Contains(string(text), "exist")
	if resp.StatusCode != http.StatusForbidden && resp.StatusCode != http.StatusOK && !isMissing {
		u.t.Fatalf("%v: %s", p, text)
	}
	return resp.StatusCode != http.StatusForbidden
}

// drawRules returns a section that names the principals, and the probes that it allows each of them.
func drawRules(r *rand.Rand, principals []string) (text string, allowed map[string][]probe) {
	text = "rules:\n"
	allowed = map[string][]probe{}
	permissions := []string{"publish", "consume", "manage", "publish", "consume", "manage",
		"monitor", "admin", "kafka-all"}
	resources := sortedKeys(drawnResources)
	for _, principal := range principals {
		text += fmt.Sprintf("- {principal: %s, permissions: []}\n", principal)
		allowed[principal] = nil
		for range r.IntN(5) {
			permission := permissions[r.IntN(len(permissions))]
			resource := resources[r.IntN(len(resources))]
			switch {
			case permission == "monitor" || permission == "admin":
				resource = ""
			case permission != "consume" && permission != "manage" && strings.ContainsAny(resource, "/:"):
				resource = "b"
			}
			text += fmt.Sprintf("- {principal: %s, permissions: %s, resource: %q}\n", principal, permission, resource)
			for _, p := range probes {
				includes := resource == "" || slices.Contains(drawnResources[resource], p.resource)
				if permission == "admin" || (permission == p.permission && includes) {
					allowed[principal] = append(allowed[principal], p)
				}
			}
		}
	}
	return text, allowed
}

func TestNamedPrincipalsCanDoExactlyWhatTheFilesSay(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	principals := []string{"ann", "bob"}
	users := map[string]user{}
	for _, name := range principals {
		users[name] = admin.as(name)
	}
	admin.audit = nil // the denials would count as changes
	// The rules of each round are those that the next one finds.
	allowed := map[string][]probe{}
	const roundsPerSeed = 12
	r := rand.New(rand.NewPCG(1, 0))
	for range roundsPerSeed * *seeds {
		named := [][]string{principals, principals[:1], principals[1:]}[r.IntN(3)]
		text, declared := drawRules(r, named)
		admin.applyWith(text, Options{RevokeUndeclared: true})
		maps.Copy(allowed, declared)
		for _, name := range principals {
			for _, p := range probes {
				if got := users[name].isAllowed(p); got != slices.Contains(allowed[name], p) {
					t.Fatalf("%s is allowed %v: %t, after:\n%s", name, p, got, text)
				}
			}
		}
	}
}

// The state is made up, because only a node of an earlier release stores such principals.
func TestAWildcardPrincipalIsRefusedUnlessItIsStored(t *testing.T) {
	stored := &state{
		recordsOrigins: true,
		caller:         caller{isAuthenticated: true, permissions: auth.Rules{{Permission: auth.Admin}}},
		rules:          []auth.Rule{{Principal: "oidc-group:*", Permission: auth.Monitor}},
		quotas:         map[string]auth.Quota{"oidc:*": {Principal: "oidc:*", Connections: 1}},
	}
	plan := func(text string) *planner {
		files, err := load(t, text)
		must(t, err)
		p := &planner{Plan: Plan{files: files}, have: stored, ruleChanges: map[auth.Rule]*Change{}}
		p.planPolicy()
		return p
	}
	p := plan("rules: [{principal: 'oidc-group:*', permissions: monitor}]\n" +
		"quotas: [{principal: 'oidc:*', connections: 1}]")
	must(t, p.found.err())
	wantText(t, changesOf(&p.Plan), "")
	wantText(t, strings.Join(p.Notes, "\n"),
		"the rule oidc-group:* monitor matches nobody, because principals have no wildcards\n"+
			"the quota of oidc:* matches nobody, because principals have no wildcards")

	for _, text := range []string{
		"rules:\n- {principal: 'oidc-group:*', permissions: [monitor, admin]}",
		"quotas:\n- {principal: 'oidc:*', connections: 2}",
		"quotas:\n- {principal: 'oidc:*@example.com'}",
	} {
		wantError(t, plan(text).found.err(), "a.yaml:2: principal", "principals have no wildcards")
	}
}

func TestAnOmittedLimitDoesNotLiftTheDefaultQuota(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	const fallback = "quotas:\n- {principal: '*', connections: 9}\n"
	_, err := admin.plan(fallback + "- {principal: a, publish-rate: 1MiB}")
	wantError(t, err, "a.yaml:3: the quota of a omits connections, which the quota * limits to 9")
	admin.apply(fallback + "- {principal: a, publish-rate: 1MiB, connections: 0}")
	if dump := admin.dump(); !strings.Contains(dump, "publish-rate: 1MiB\n    connections: 0\n") {
		t.Errorf("the dump is:\n%s", dump)
	}
}
