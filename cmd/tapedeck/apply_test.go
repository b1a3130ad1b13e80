package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

func TestApplyAsksAndReportsDifferences(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	expect := func(in, args string, wantCode int, want string) {
		t.Helper()
		if out, code := s.run(in, strings.Fields(args)...); code != wantCode || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d, want %d and %q in:\n%s", args, code, wantCode, want, out)
		}
	}
	long := "apply -f " + configFile(t, "topics: [{name: a, replicas: 1, retention: 30d}, {name: b, replicas: 1}]")
	expect("", long+" --dry-run", 3, "create topic a\n  replicas: 1\n  retention: 30d\n")
	expect("", long+" --dry-run --json", 3, `{"action":"create","kind":"topic","name":"b"`)
	expect("", long, 0, "made 2 changes")
	expect("", long, 0, "the cluster matches the files")

	const shortened = "topics: [{name: a, replicas: 1}, {name: c, replicas: 1}]"
	short := "apply -f " + configFile(t, shortened)
	expect("", short, 1, "retention: 30d -> 7d\n  ! deletes messages older than 7d")
	expect("no\n", short, 1, "nothing was changed")
	expect(shortened, "apply -f -", 1, "pass --yes")
	expect("", short+" --prune b", 2, "final *")
	expect("", long+" --dry-run --prune *", 0, "quotas are not pruned, because no file has that section\nno changes")
	expect("yes\n", short, 0, "made 2 changes")
	expect("", short+" --prune b*", 1, "delete topic b")
	expect("", short+" --prune b* --yes", 0, "made 1 change")
	expect("", "dump", 0, "topics:\n  - name: a\n    replicas: 1\n  - name: c\n    replicas: 1\nsubscriptions: []\n")
}

func TestApplyDoesNotHideRulesThatRemain(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "acl grant team consume,manage a.*")
	narrowed := "apply -f " + configFile(t, "rules: [{principal: team, permissions: [consume, publish], resource: a.*}]")
	const closing = ", but the cluster grants more than the files; --revoke-undeclared would revoke 1 rule"
	s.ok("", narrowed, "no file declares the rule team manage a.*", "made 1 change"+closing)
	s.ok("", narrowed+" --dry-run", "no changes to make"+closing)
	if out, code := s.run("", strings.Fields(narrowed+" --dry-run --revoke-undeclared")...); code != 3 {
		t.Errorf("exit code %d after:\n%s", code, out)
	}
	s.ok("", narrowed+" --revoke-undeclared", "delete rule team manage a.*")
	s.ok("", narrowed, "the cluster matches the files")
}

func TestApplyComparesBothRulesAndQuotasOfANamedPrincipal(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	const rules = "rules: [{principal: team, permissions: monitor}]\n"
	const quotas = "quotas: [{principal: team, connections: 9}]\n"
	both := "apply --name both -f " + configFile(t, rules+quotas)
	s.ok("", both, "made 2 changes")

	onlyQuotas := "apply -f " + configFile(t, quotas)
	for _, flags := range []string{"", " --dry-run", " --prune *"} {
		s.ok("", onlyQuotas+flags, "no file declares the rule team monitor", "no changes to make, but the cluster "+
			"grants more than the files; with a section rules, --revoke-undeclared would revoke 1 rule")
	}
	const quotaRemains = "no changes to make; the files' principals keep 1 undeclared quota"
	onlyRules := "apply -f " + configFile(t, rules)
	emptyQuotas := "apply -f " + configFile(t, rules+"quotas: []")
	for _, args := range []string{onlyRules, onlyRules + " --prune *", emptyQuotas + " --revoke-undeclared"} {
		s.ok("", args, "no file declares the quota of team", quotaRemains)
	}
	s.ok("", both, "the cluster matches the files")
	s.ok("", emptyQuotas+" --prune *", "delete quota team", "made 1 change\n")
}

func TestApplyCountsTheQuotasOfOtherPrincipals(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "quota set gone --publish-rate 1GiB")
	s.ok("", "apply -f "+configFile(t, "quotas: []"), "no changes to make; the cluster also has 1 quota that the files")
}

func TestApplyCountsTheRulesOfOtherPrincipals(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "acl grant gone consume,publish a.*")
	const closing = "; the cluster also has 2 rules of principals that the files do not name"
	args := "apply --revoke-undeclared -f " + configFile(t, "rules: [{principal: team, permissions: monitor}]")
	s.ok("", args, "made 1 change"+closing)
	s.ok("", args+" --dry-run", "no changes to make"+closing)
	s.ok("", "apply -f "+configFile(t, "topics: []"), "the cluster matches the files")
	s.ok("", args+" --prune a.*", "made 2 changes\n")
	s.ok("", args, "the cluster matches the files")
}

// lateAnswer is a user who does something else before typing yes.
type lateAnswer func()

func (a lateAnswer) Read(p []byte) (int, error) {
	a()
	return copy(p, "yes\n"), io.EOF
}

func TestApplyPlansAgainAfterItsQuestion(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create a --replicas 1 --retention 30d")
	answer := lateAnswer(func() { s.run("", "topic", "update", "a", "--retention", "forever") })
	var out bytes.Buffer
	args := []string{"apply", "-f", configFile(t, "topics: [{name: a, replicas: 1}]"), "--server", s.server}
	code := run(t.Context(), args, &cli.Stdio{In: answer, Out: &out, Err: &out})
	if code != 1 || !strings.Contains(out.String(), "the cluster has changed") {
		t.Errorf("exit code %d after:\n%s", code, &out)
	}
	s.ok("", "dump", "retention: forever")
}

func TestFieldsOfFilesFollowTheFlags(t *testing.T) {
	text, _ := printed(t, "dump", "--schema")
	var schema struct {
		Properties map[string]struct {
			Items struct{ Properties map[string]any }
		}
	}
	if err := json.Unmarshal([]byte(text), &schema); err != nil {
		t.Fatal(err)
	}
	parser, err := kong.New(&root{}, parserOptions()...)
	if err != nil {
		t.Fatal(err)
	}
	flagsOf := func(command string) map[string]bool {
		n := parser.Model.Node
		for name := range strings.FieldsSeq(command) {
			n = n.Children[slices.IndexFunc(n.Children, func(c *kong.Node) bool { return c.Name == name })]
		}
		flags := map[string]bool{}
		collectFlags(n, flags)
		return flags
	}
	common := flagsOf("whoami")
	common["force"] = true // it is not a setting
	for command, section := range map[string]string{
		"topic create": "topics", "topic update": "topics", "quota set": "quotas",
		"subscription create": "subscriptions", "subscription update": "subscriptions",
	} {
		for flag := range flagsOf(command) {
			if _, isField := schema.Properties[section].Items.Properties[flag]; !isField && !common[flag] {
				t.Errorf("--%s of %s is not a field in cmd/internal/apply", flag, command)
			}
		}
	}
}

func TestDevIsReadyWithItsResources(t *testing.T) {
	t.Parallel()
	dev := []string{"dev", "--nodes", "1", "--listen", "127.0.0.1:0", "--data", t.TempDir(), "--apply"}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	in, out := io.Pipe()
	var errs bytes.Buffer
	exit := make(chan int, 1)
	args := append(slices.Clone(dev), configFile(t, "topics: [{name: a, replicas: 1}]\nsubscriptions: [{name: a/s}]"))
	go func() {
		exit <- run(ctx, args, &cli.Stdio{Out: out, Err: &errs})
		_ = out.Close()
	}()
	line, err := bufio.NewReader(in).ReadString('\n')
	if err != nil {
		t.Fatal(errs.String())
	}
	shell{t, strings.TrimSpace(strings.TrimPrefix(line, "ready "))}.ok("", "dump", "name: a/s")
	cancel()
	if code := <-exit; code != 0 {
		t.Errorf("exit code %d: %s", code, errs.String())
	}
	text, code := printed(t, append(dev, configFile(t, "topics: [{name: a, replicas: 1, retention: 1h}]"))...)
	if code != 1 || !strings.Contains(text, "would delete data") {
		t.Errorf("exit code %d: %s", code, text)
	}
}
