package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// checkout is a directory of files for apply.
type checkout struct {
	shell
	dir string
}

func newCheckout(s shell) checkout { return checkout{s, s.t.TempDir()} }

// write returns the command that applies the file.
func (c checkout) write(name string, lines ...string) string {
	c.t.Helper()
	path := filepath.Join(c.dir, name)
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return "apply -f " + path
}

// wantGrants compares the cluster's rules and pushes, as the principals and subscriptions that have any.
func (c checkout) wantGrants(present, absent string) {
	c.t.Helper()
	words := " " + strings.Join(strings.Fields(c.ok("", "acl list")+c.ok("", "subscription list --push")), " ")
	for _, name := range strings.Fields(present + " " + absent) {
		if want := strings.Contains(" "+present+" ", " "+name+" "); strings.Contains(words, " "+name+" ") != want {
			c.t.Errorf("%s should have a grant: %t, in:%s", name, want, words)
		}
	}
}

func consumeRule(principal, resource string) string {
	return "- {principal: " + principal + ", permissions: consume, resource: " + resource + "}"
}

func TestApplyRevokesWhatItsFilesHaveGranted(t *testing.T) {
	t.Parallel()
	s := shell{t, startDev(t, "--push-allow", "loopback")}
	a, b := newCheckout(s), newCheckout(s)
	// The topics have no replicas, which must work on one node. They are empty, so nothing is posted.
	const topic = "topics: [{name: a.orders}]"
	push := func(ref string) string {
		return "subscriptions: [{name: " + ref + ", mode: shared, push-url: 'http://127.0.0.1:1'}]"
	}
	s.ok("", "acl grant by-hand consume a.orders")
	s.ok("", a.write("a.yaml", topic, push("a.orders/hook"), "rules:", consumeRule("ann", "a.orders"),
		consumeRule("ann", "a.secrets"), consumeRule("gone", "a.orders"), consumeRule("audit", "a.orders")))
	applyB := b.write("b.yaml", push("a.orders/b-hook"), "rules:", consumeRule("ann", "b.mail"),
		consumeRule("audit", "a.orders"))
	s.ok("", applyB)

	applyA := a.write("a.yaml", topic, "rules:", consumeRule("ann", "a.orders"))
	s.fails(applyA, "rule audit consume a.orders", "b.yaml", "--keep-undeclared")
	applyA += " --keep-undeclared"
	if out, code := s.run("", strings.Fields(applyA+" --dry-run")...); code != 3 {
		t.Errorf("exit code %d after:\n%s", code, out)
	}
	s.ok("", applyA, "delete rule ann consume a.secrets", "delete rule gone", "stops the push", "made 3 changes")
	a.wantGrants("ann b.mail audit by-hand a.orders/b-hook", "a.secrets gone a.orders/hook")
	s.ok("", "subscription get a.orders/hook")
	s.ok("", applyA+" --dry-run")

	// The last files that declare a rule revoke it, also if its section goes with it.
	s.ok("", b.write("b.yaml", push("a.orders/b-hook")), "made 2 changes")
	a.wantGrants("ann by-hand a.orders/b-hook", "audit b.mail")

	// Files adopt what exists, and a directory includes the files that were deleted from it.
	s.ok("", a.write("more.yaml", "rules:", consumeRule("by-hand", "a.orders")), "no changes to make")
	if err := os.Remove(filepath.Join(a.dir, "more.yaml")); err != nil {
		t.Fatal(err)
	}
	s.ok("", "apply -f "+a.dir, "delete rule by-hand", "made 1 change")
}

func TestApplyFailsWhereItCannotTellWhoseRulesTheyAre(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	ann, bob, cat := consumeRule("ann", "a"), consumeRule("bob", "a"), consumeRule("cat", "c")
	first, moved := newCheckout(s), newCheckout(s)
	s.ok("", first.write("rules.yaml", "rules:", ann, bob))
	s.fails(first.write("rules.yaml", "rules:", cat), "cannot tell", "rule ann consume a", "rule bob consume a", "--name")
	s.fails(first.write("rules.yaml", "rules: []"), "cannot tell")
	s.fails(moved.write("rules.yaml", "rules:", ann), "cannot tell", "rule bob consume a")
	first.wantGrants("ann bob", "cat")

	// Another team at the same path gives its files a name, which holds at any path.
	s.ok("", first.write("rules.yaml", "rules:", cat)+" --name team-c", "made 1 change")
	s.ok("rules: []", "apply -f - --name team-c", "delete rule cat", "made 1 change")

	// Files that have moved take over their rules.
	if err := os.RemoveAll(first.dir); err != nil {
		t.Fatal(err)
	}
	s.ok("", moved.write("rules.yaml", "rules:", ann, bob), "the cluster matches the files")
	s.ok("", moved.write("rules.yaml", "rules:", ann), "delete rule bob")
	moved.wantGrants("ann", "bob cat")

	if err := os.Remove(filepath.Join(moved.dir, "rules.yaml")); err != nil {
		t.Fatal(err)
	}
	s.fails(moved.write("renamed.yaml", "rules:", consumeRule("ann", "b")), "cannot tell", "rule ann consume a")

	s.ok("rules:\n"+bob+"\n"+cat, "apply -f -")
	if out, code := s.run("rules:\n"+bob, "apply", "-f", "-"); code != 1 || !strings.Contains(out, "rule cat consume c") {
		t.Errorf("standard input has no identity, but the exit code is %d after:\n%s", code, out)
	}
}
