package apply

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// user is a client of a test cluster.
type user struct {
	*client.Client
	t         *testing.T
	addresses []string
	token     string
	audit     *auditCount // nil without authentication
}

// auditCount counts a node's audit records, of which it writes one for each attempted change and each denial.
type auditCount struct{ atomic.Int64 }

func (a *auditCount) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("msg=audit")) {
		a.Add(1)
	}
	return len(line), nil
}

// startCluster starts a node with authentication, and returns its admin.
func startCluster(t *testing.T) user {
	token := strings.Repeat("a", 32)
	file := filepath.Join(directory(t, "token", token), "token")
	audit := &auditCount{}
	cluster := livetest.StartWith(t, 1, livetest.Options{Configure: func(c *live.Config) {
		c.Log = slog.New(slog.NewTextHandler(audit, nil))
		c.Auth = &live.AuthConfig{AdminTokenFile: file}
		c.Push.Allow = []string{"127.0.0.1"}
	}})
	return user{t: t, addresses: cluster.Addresses(), audit: audit}.with(token)
}

func (u user) with(token string) user {
	var err error
	u.token = token
	u.Client, err = client.New(client.Config{Addresses: u.addresses, Token: token, CallTimeout: time.Minute})
	must(u.t, err)
	u.t.Cleanup(u.Close)
	return u
}

func (u user) as(principal string) user {
	resp, err := u.CreateToken(u.t.Context(), &tapedeckv1.CreateTokenRequest{Principal: principal})
	must(u.t, err)
	return u.with(resp.GetSecret())
}

func (u user) plan(text string, prune ...string) (*Plan, error) {
	u.t.Helper()
	return u.planWith(text, Options{Prune: prune})
}

func (u user) planWith(text string, options Options) (*Plan, error) {
	u.t.Helper()
	files, err := load(u.t, text)
	must(u.t, err)
	// Each text is the files of another team, unless the test names them.
	options.Name = cmp.Or(options.Name, fmt.Sprintf("%x", sha256.Sum256([]byte(text))))
	// A dry run is nothing but a plan.
	defer u.wantOnlyReads()()
	return NewPlan(u.t.Context(), u.Client, files, options)
}

// wantOnlyReads returns a function that fails the test if a request since has tried to change something.
func (u user) wantOnlyReads() (check func()) {
	if u.audit == nil {
		return func() {}
	}
	before := u.audit.Load()
	return func() {
		u.t.Helper()
		if added := u.audit.Load() - before; added != 0 {
			u.t.Errorf("reading has added %d records to the audit log", added)
		}
	}
}

func (u user) execute(plan *Plan) {
	u.t.Helper()
	must(u.t, plan.Execute(u.t.Context(), u.Client, func(*Change, []string) {}))
}

func (u user) wantNoChanges(plan *Plan, err error) {
	u.t.Helper()
	must(u.t, err)
	if len(plan.Changes) > 0 {
		u.t.Fatalf("changes remain:\n%v", plan.Changes)
	}
}

// apply returns the changes that it has made, without the effects that need no confirmation. There must then be
// no more changes.
func (u user) apply(text string, prune ...string) string {
	u.t.Helper()
	return u.applyWith(text, Options{Prune: prune})
}

func (u user) applyWith(text string, options Options) string {
	u.t.Helper()
	plan, err := u.planWith(text, options)
	must(u.t, err)
	u.execute(plan)
	u.wantNoChanges(u.planWith(text, options))
	for _, c := range plan.Changes {
		c.Effects = nil
	}
	return changesOf(plan)
}

func changesOf(plan *Plan) string {
	var changes []string
	for _, c := range plan.Changes {
		changes = append(changes, c.String())
	}
	return strings.Join(changes, "\n")
}

func lossesOf[R any](k *kind[R], have, want *R) []string {
	var c Change
	c.addEffects(k.effects(have, want))
	return c.Losses
}

func (u user) dump() string {
	u.t.Helper()
	defer u.wantOnlyReads()()
	text, _, err := Dump(u.t.Context(), u.Client, false)
	must(u.t, err)
	return string(text)
}

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

const hook = "http://127.0.0.1:1" // the topics are empty, so nothing is posted

func TestNothingChangesUnlessEverythingCan(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	admin.apply(`
topics: [{name: a, replicas: 1, partitions: 2, owner: ann}, {name: b, replicas: 1}]
subscriptions: [{name: a/s, max-attempts: 2, dead-letter-topic: b}]`)
	before := admin.dump()
	tooMany := ""
	for i := range 257 {
		tooMany += fmt.Sprintf("- {principal: p, permissions: publish, resource: t%03d}\n", i)
	}
	_, err := admin.plan(`topics:
- {name: new, replicas: 1}
- {name: a, replicas: 1}
- {name: wide, replicas: 3}
subscriptions:
- {name: a/s, mode: shared, from: latest, max-attempts: 2, dead-letter-topic: b}
- {name: b/s, max-attempts: 2, dead-letter-topic: a}
- {name: nwe/s}
- {name: new/s, mode: shared, push-url: "http://127.0.0.2:1/"}
rules:
`+tooMany, "*")
	wantError(t, err, "a.yaml:3: owner of topic a is ann and cannot change", "a.yaml:3: partitions of topic a is 2",
		"a.yaml:4: topic wide needs 3 nodes", "a.yaml:6: mode of subscription a/s is ordered", "a.yaml:6: from of",
		"a.yaml:6: --prune would delete topic b", "a.yaml:7: dead-letter-topic would create a cycle: a -> b -> a",
		"a.yaml:8: topic nwe is neither", "a.yaml:9: --push-allow", "a.yaml:267: the cluster has reached its limit of 256")
	_, err = admin.plan("topics: []", "b*")
	wantError(t, err, "topic b, the dead-letter topic of a/s")
	wantText(t, admin.dump(), before)
}

func TestDeadLetterRoutesCanBeReversed(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	const head = "topics: [{name: a, replicas: 1}, {name: b, replicas: 1}]\nsubscriptions: "
	admin.apply(head + "[{name: a/s}, {name: b/s, max-attempts: 1, dead-letter-topic: a}]")
	for _, c := range []struct{ subscriptions, first string }{
		{"[{name: a/s, max-attempts: 1, dead-letter-topic: b}, {name: b/s}]", "update subscription b/s"},
		{"[{name: b/s, max-attempts: 1, dead-letter-topic: a}]", "delete subscription a/s"},
	} {
		if changes := admin.apply(head+c.subscriptions, "*"); !strings.HasPrefix(changes, c.first) {
			t.Errorf("the changes do not begin with %s:\n%s", c.first, changes)
		}
	}
}

func TestPruningStaysWithinItsPrefix(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	admin.apply(`
topics: [{name: g.a, replicas: 1}, {name: g.b, replicas: 1}, {name: h, replicas: 1}]
subscriptions: [{name: g.a/s}, {name: g.b/s}, {name: h/g.s}]
rules:
- {principal: g.p, permissions: admin}
- {principal: p, permissions: consume, resource: g.*}
- {principal: p, permissions: consume, resource: "group:g.x"}
- {principal: p, permissions: consume, resource: "*"}
- {principal: "*", permissions: kafka-read, resource: g.*}
- {principal: p, permissions: kafka-alter, resource: "cluster:kafka-cluster"}
- {principal: p, permissions: kafka-write, resource: "transactional-id:g.x"}
quotas: [{principal: g.p, connections: 100}]`)
	const kept = "topics: [{name: g.a, replicas: 1}]\n"
	wantText(t, admin.apply(kept+"rules: []\nquotas: []"), "")
	wantText(t, admin.apply(kept+"subscriptions: []", "g*"), `delete subscription g.a/s
  ! deletes its cursors and snapshots
delete subscription g.b/s
  ! deletes its cursors and snapshots
delete topic g.b
  ! deletes its messages`)
	wantText(t, admin.apply(kept+"rules: []\nquotas: []", "g*", "c*", "t*"),
		"delete rule * kafka-read g.*\ndelete rule p consume g.*")
	wantText(t, admin.apply("rules: []", "group:*"), "delete rule p consume group:g.x")
	_, err := admin.as("g.p").plan("rules: []", "*")
	wantError(t, err, `would revoke the admin permission of "g.p"`)
	admin.apply("topics: []\nsubscriptions: []\nrules: []\nquotas: []", "*")
	wantText(t, admin.dump(), "topics: []\nsubscriptions: []\nrules: []\nquotas: []\n")
}

func TestLossesAreRecognized(t *testing.T) {
	for _, c := range []struct{ have, want, loss string }{
		{"retention: 30d", "", "older than 7d"},
		{"", "retention: 30d", ""},
		{"", "retention-bytes: 1GiB", "beyond a size of 1GiB"},
		{"retention-bytes: 1GiB", "", ""},
		{"", "cleanup: compact", "all but the latest"},
		{"cleanup: compact", "", "older than 7d"},
		{"cleanup: compact", "cleanup: 'compact,delete'", "older than 7d"},
		{"cleanup: compact", "cleanup: compact, retention: 1h", ""},
		{"cleanup: compact", "cleanup: compact, tombstone-retention: 1h", "sooner"},
		{"cleanup: compact, min-compaction-lag: 1h", "cleanup: compact", "sooner"},
		{"cleanup: compact", "cleanup: compact, max-compaction-lag: 1h", "sooner"},
		{"cleanup: compact, max-compaction-lag: 2h", "cleanup: compact, max-compaction-lag: 1h", "sooner"},
		{"cleanup: compact, max-compaction-lag: 1h", "cleanup: compact, max-compaction-lag: 2h", ""},
		{"cleanup: compact, max-compaction-lag: 1h", "cleanup: compact", ""},
		{"replicas: 5", "", "replicas"},
		{"", "local-retention: 1h", ""},
	} {
		files, err := load(t, fmt.Sprintf("topics: [{name: have, %s}, {name: want, %s}]", c.have, c.want))
		must(t, err)
		have, want := files.topics["have"].spec, files.topics["want"].spec
		got := strings.Join(lossesOf(&topics, &have, &want), "; ")
		if !strings.Contains(got, c.loss) || (got == "") != (c.loss == "") {
			t.Errorf("from {%s} to {%s}: the losses are %q, want %q", c.have, c.want, got, c.loss)
		}
	}
}

func TestAChangedFilterIsALoss(t *testing.T) {
	const a, b = "has(attributes.a)", "has(attributes.b)"
	for filters, isLoss := range map[[2]string]bool{
		{"", a}: true, {a, b}: true, {"true", "false"}: true, {a, a}: false, {a, "true"}: false, {"", "true"}: false,
	} {
		have, want := subscription{ref: "t/s"}, subscription{ref: "t/s"}
		have.Filter, want.Filter = filters[0], filters[1]
		if got := lossesOf(&subscriptions, &have, &want); (len(got) > 0) != isLoss {
			t.Errorf("from %q to %q: the losses are %q", have.Filter, want.Filter, got)
		}
	}
}

func TestATeamAppliesItsOwnFiles(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	admin.apply(`
topics: [{name: other, replicas: 1}]
rules: [{principal: team, permissions: manage, resource: team-a.*}, {principal: ci, permissions: monitor}]`)
	team := admin.as("team")
	const own = "topics: [{name: team-a.t, replicas: 1}, {name: team-a.dead, replicas: 1}]\nsubscriptions:\n"
	team.apply(own+"- {name: team-a.t/old}", "team-a.*")
	team.apply(own+"- {name: team-a.t/s}", "team-a.*")
	team.wantNoChanges(team.plan(team.dump(), "team-a.*"))
	_, err := team.plan("topics: [{name: other, replicas: 1}, {name: team-a.wide, replicas: 3}]\nquotas: []")
	wantError(t, err, "a.yaml:1: principal \"team\" has no permission on topic other",
		"a.yaml:1: topic team-a.wide needs 3 nodes", "a.yaml:2: principal \"team\" lacks")

	const deadLetters = own + "- {name: team-a.t/s, max-attempts: 3, dead-letter-topic: team-a.dead"
	plan, err := team.plan(deadLetters + "}")
	must(t, err)
	wantError(t, plan.Execute(t.Context(), team.Client, nil), `consume permission on "team-a.t/s"`,
		`publish permission on "team-a.dead"`)
	// Once an admin has set them up, other settings need only manage.
	admin.apply(deadLetters + "}")
	team.apply(deadLetters + ", ack-deadline: 1m}")

	plan, err = admin.as("ci").plan(deadLetters + "}")
	must(t, err)
	if len(plan.Changes) != 1 || len(plan.Denied()) != 1 {
		t.Errorf("a monitor finds the changes %v and the denials %v", plan.Changes, plan.Denied())
	}
}

func TestATeamCannotWidenItsAccess(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	admin.apply(`
topics: [{name: other, replicas: 1}]
rules:
- {principal: team, permissions: manage, resource: team-a.*}
- {principal: team, permissions: kafka-all, resource: "cluster:kafka-cluster"}
- {principal: "*", permissions: kafka-all, resource: "*"}`)
	before, team := admin.dump(), admin.as("team")
	for _, r := range []auth.Rule{
		{Principal: "team", Permission: auth.KafkaRead, Resource: "team-a.*"},
		{Principal: auth.Everyone, Permission: auth.KafkaAlter, Resource: auth.KafkaCluster},
		{Principal: "oidc-group:team", Permission: auth.Consume, Resource: "team-a.*"},
		{Principal: "oidc-group:team", Permission: auth.Admin},
	} {
		_, err := team.plan(fmt.Sprintf("rules: [{principal: %q, permissions: %v, resource: %q}]", r.Principal,
			r.Permission, r.Resource))
		wantError(t, err, "lacks the admin permission")
		// The broker refuses it too, because Kafka ACLs count only on the Kafka listener.
		if err := team.GrantPermission(t.Context(), ruleToAPI(r)); !hasCode(err, connect.CodePermissionDenied) {
			t.Errorf("granting %v: %v", r, err)
		}
	}
	_, err := team.plan("rules: []", "*")
	wantError(t, err, "lacks the admin permission")
	_, err = team.plan("topics: [{name: other, replicas: 1, retention: 1h}]")
	wantError(t, err, "no permission on topic other")
	team.wantNoChanges(team.plan("topics: []", "team-a.*"))
	wantText(t, team.dump(), "topics: []\nsubscriptions: []\n")
	wantText(t, admin.dump(), before)
}

func TestTotalLimitsAreCheckedFirst(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	admin.apply("topics: [{name: t, replicas: 1}]\n" +
		"subscriptions: [{name: t/old, mode: shared, push-url: '" + hook + "'}]")
	var text strings.Builder
	text.WriteString("subscriptions:\n")
	for i := range meta.MaxPushSubscriptions {
		fmt.Fprintf(&text, "- {name: t/s%03d, mode: shared, push-url: '%s'}\n", i, hook)
	}
	text.WriteString("topics:\n")
	for i := range 10 {
		fmt.Fprintf(&text, "- {name: wide%d, replicas: 1, partitions: 10000, cleanup: compact}\n", i)
	}
	_, err := admin.plan(text.String())
	wantError(t, err,
		"a.yaml:1001: create subscription t/s999 would exceed the cluster's limit of 1000 push subscriptions",
		"a.yaml:1012: create topic wide9 would exceed the cluster's limit of 200000 partitions")
}

// The planner's copy of the permission rules must agree with the broker's.
func TestDenialsAreThoseOfTheBroker(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	admin.apply(`
topics: [{name: t, replicas: 1}, {name: dead, replicas: 1}]
rules:
- {principal: manager, permissions: manage, resource: t}
- {principal: consumer, permissions: [manage, consume], resource: t}`)
	const (
		deadLetters = "max-attempts: 3, dead-letter-topic: dead"
		push        = "push-url: '" + hook + "/a'"
		filter      = ", filter: has(attributes.a)"
	)
	for _, u := range []user{admin.as("manager"), admin.as("consumer")} {
		for _, c := range [][2]string{
			{"", deadLetters}, {deadLetters, ""}, {deadLetters, deadLetters + filter},
			{deadLetters, deadLetters + ", limit: 1"}, {deadLetters, deadLetters + ", circuit-breaker: false"},
			{"", push}, {push, ""}, {push, push + filter}, {push, push + ", limit: 1"}, {push, push + ", push-format: raw"},
		} {
			admin.apply("subscriptions: [{name: t/s, mode: shared, " + c[0] + "}]")
			plan, err := u.plan("subscriptions: [{name: t/s, mode: shared, " + c[1] + "}]")
			must(t, err)
			if _, err := plan.Changes[0].run(t.Context(), u.Client); (err == nil) != (plan.Check() == nil) {
				t.Errorf("from {%s} to {%s}: the plan says %v, the broker %v", c[0], c[1], plan.Check(), err)
			}
		}
	}
}

func TestALimitComesWithABreakerThatKeepsItsSetting(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	admin.apply("topics: [{name: t, replicas: 1}, {name: dead, replicas: 1}]")
	const limit = "max-attempts: 3, dead-letter-topic: dead"
	for _, step := range []struct {
		name, settings string
		isOn           bool
	}{
		{"a", limit, true},
		{"a", limit + ", circuit-breaker: false", false},
		{"a", limit, false},
		{"a", "", false},
		{"a", limit, true},
		{"b", limit + ", circuit-breaker: false", false},
		{"c", "circuit-breaker: false", false},
		{"c", limit + ", circuit-breaker: false", false},
	} {
		file := "subscriptions: [{name: t/" + step.name + ", " + step.settings + "}]"
		admin.apply(file)
		admin.wantNoChanges(admin.plan(file))
		state, err := readState(t.Context(), admin.Client)
		must(t, err)
		if got := state.subscriptions["t/"+step.name].CircuitBreaker; (got == model.On) != step.isOn {
			t.Errorf("after %s, the breaker is %v", file, got)
		}
	}
}

func TestSecretsAreComparedAndNeverShown(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	admin.apply(`rules:
- {principal: team, permissions: [manage, consume], resource: t}
- {principal: reviewer, permissions: manage, resource: t}
- {principal: ci, permissions: monitor}`)
	const head = "topics: [{name: t, replicas: 1}]\nsubscriptions:\n- {name: t/s, mode: shared, " +
		"push-url: 'http://u:hunter2@127.0.0.1:1/hunter2?key=hunter2'"
	shown := admin.as("team").apply(head + ", push-secret-file: secret}")
	if admin.audit.Load() == 0 {
		t.Error("changes are not counted, so nothing shows that plans make none")
	}
	reviewer := admin.as("reviewer")
	reviewer.wantNoChanges(reviewer.plan(head + ", push-secret-file: secret}"))
	wantText(t, admin.apply(head+", push-secret-file: other}"),
		"update subscription t/s\n  push-secret-file: another secret -> this secret")
	list, err := admin.ListSubscriptions(t.Context(), "t")
	must(t, err)
	wantText(t, list[0].GetPush().GetPrincipal(), "team")
	shown += admin.dump()
	if strings.Contains(shown, "hunter2") || strings.Contains(shown, "whsec_") {
		t.Errorf("a credential is shown:\n%s", shown)
	}
	ci := admin.as("ci")
	list, err = ci.ListSubscriptions(t.Context(), "t")
	must(t, err)
	if push := list[0].GetPush(); !push.GetSigned() || push.GetSigningSecretDigest() != nil {
		t.Errorf("a monitor sees %v", push)
	}
	wantText(t, admin.apply(head+"}"), "update subscription t/s\n  push-secret-file: signed -> unsigned")

	// A monitor sees only the origin, which a dump must not present as the URL.
	if dump := ci.dump(); !strings.Contains(dump, "push-url-file: secrets/t/s.url") {
		t.Errorf("a monitor's dump is\n%s", dump)
	}
	_, err = ci.plan(head + "}")
	wantError(t, err, "comparing the push settings of t/s needs the manage permission")
}

func TestOnlyTheOriginOfAURLIsShown(t *testing.T) {
	for url, want := range map[string]string{
		"https://h:1": "https://h:1", "https://h/": "https://h/", "https://h/T0/hunter2": "https://h/...",
		"https://u:hunter2@h": "https://h/...", "https://h?hunter2": "https://h/...",
	} {
		wantText(t, redactURL(url), want)
	}
}

func TestExecutionStopsAtAFailure(t *testing.T) {
	var made []string
	change := func(name string, step int, err error) *Change {
		return &Change{Action: create, Kind: "topic", Name: name, at: source{file: "a.yaml", line: 7},
			stage: stage{step: step},
			run:   func(context.Context, *client.Client) ([]string, error) { return nil, err }}
	}
	plan := Plan{Changes: []*Change{change("a", 0, nil), change("b", 1, context.DeadlineExceeded), change("c", 2, nil)}}
	err := plan.Execute(t.Context(), nil, func(c *Change, _ []string) { made = append(made, c.Name) })
	wantError(t, err, "a.yaml:7: create topic b: ", "stopped after 1 of 3 changes")
	if !slices.Equal(made, []string{"a"}) {
		t.Errorf("made %v", made)
	}
}

func TestUnknownOutcomesAreRepeated(t *testing.T) {
	for failures, succeeds := range map[int]bool{2: true, 3: false} {
		attempts := 0
		plan := Plan{Changes: []*Change{{run: func(context.Context, *client.Client) ([]string, error) {
			if attempts++; attempts <= failures {
				return nil, &client.Error{Reason: client.ReasonUnknownOutcome}
			}
			return nil, nil
		}}}}
		err := plan.Execute(t.Context(), nil, func(*Change, []string) {})
		if (err == nil) != succeeds || attempts != 3 {
			t.Errorf("with %d failures: %d attempts, error %v", failures, attempts, err)
		}
	}
}
