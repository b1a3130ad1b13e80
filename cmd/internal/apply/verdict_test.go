package apply

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// workspace applies files below one directory, so that their paths repeat.
type workspace struct {
	user
	dir string
}

// try writes and applies a file. It returns the subjects of the changes.
func (w workspace) try(name, text string, options Options) (string, error) {
	w.t.Helper()
	w.write(name, text)
	return w.applyPath(name, options)
}

func (w workspace) write(name, text string) {
	w.t.Helper()
	path := filepath.Join(w.dir, name)
	must(w.t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(w.t, os.WriteFile(path, []byte(text), 0o600))
}

// applyPath applies a file or a directory.
func (w workspace) applyPath(name string, options Options) (string, error) {
	w.t.Helper()
	files, err := Load([]string{filepath.Join(w.dir, name)}, nil)
	must(w.t, err)
	plan, err := NewPlan(w.t.Context(), w.Client, files, options)
	if err != nil {
		return "", err
	}
	w.execute(plan)
	var subjects []string
	for _, c := range plan.Changes {
		subjects = append(subjects, c.subject())
	}
	return strings.Join(subjects, "; "), nil
}

func (w workspace) ok(name, text string, options Options) string {
	w.t.Helper()
	changes, err := w.try(name, text, options)
	must(w.t, err)
	return changes
}

func (w workspace) fails(name, text string, options Options, texts ...string) {
	w.t.Helper()
	_, err := w.try(name, text, options)
	wantError(w.t, err, texts...)
}

// rulesOf returns a section with a consume rule for each PRINCIPAL:RESOURCE, and a monitor rule for each PRINCIPAL.
func rulesOf(list string) string {
	var items []string
	for item := range strings.FieldsSeq(list) {
		principal, resource, hasResource := strings.Cut(item, ":")
		if hasResource {
			items = append(items, "{principal: "+principal+", permissions: consume, resource: '"+resource+"'}")
		} else {
			items = append(items, "{principal: "+principal+", permissions: monitor}")
		}
	}
	return "rules: [" + strings.Join(items, ", ") + "]\n"
}

func topicOnly(name string) string { return "topics: [{name: " + name + ", replicas: 1}]\n" }

func topicWithPush(name string) string {
	return topicOnly(name) + "subscriptions: [{name: " + name + "/hook, mode: shared, push-url: '" + hook + "'}]\n"
}

// The cases share a cluster, so each has its own names.
func TestGrantsThatLeaveTheFiles(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	plain, keep := Options{}, Options{KeepUndeclared: true}
	run := func(name string, test func(*testing.T, workspace)) {
		t.Run(name, func(t *testing.T) {
			w := workspace{admin, t.TempDir()}
			w.t = t
			test(t, w)
		})
	}

	run("the same path needs no flag", func(t *testing.T, w workspace) {
		w.ok("a.yaml", topicWithPush("a1")+rulesOf("ann:a2 ann:a3 al:a4 a-ops"), plain)
		wantText(t, w.ok("a.yaml", rulesOf("ann:a2"), plain),
			"update subscription a1/hook; delete rule a-ops monitor; delete rule al consume a4; delete rule ann consume a3")
		wantText(t, w.ok("a.yaml", rulesOf("amy:a2*"), plain), "create rule amy consume a2*; delete rule ann consume a2")
	})

	run("a second origin holds a rule", func(t *testing.T, w workspace) {
		named := Options{Name: "b"}
		w.ok("b.yaml", rulesOf("bob:b bea:b ben:b"), named)
		w.ok("b-dump.yaml", rulesOf("bob:b"), plain)
		w.fails("b.yaml", rulesOf("bea:b ben:b"), named, "rule bob consume b", "b-dump.yaml", "acl revoke",
			"--keep-undeclared")
		wantText(t, w.ok("b.yaml", rulesOf("bea:b ben:b"), Options{Name: "b", KeepUndeclared: true}), "")
		wantText(t, w.ok("b.yaml", rulesOf("bea:b ben:b"), named), "")

		w.ok("b.yaml", rulesOf("bea:b ben:b"), plain)
		w.fails("b.yaml", rulesOf("bea:b"), named, "rule ben consume b", filepath.Join(w.dir, "b.yaml"))
	})

	run("a second origin holds a push", func(t *testing.T, w workspace) {
		w.ok("c.yaml", topicWithPush("c"), plain)
		w.ok("c-dump.yaml", topicWithPush("c"), plain)
		w.fails("c.yaml", topicOnly("c"), plain, "push of c/hook", "c-dump.yaml")
		wantText(t, w.ok("c.yaml", topicOnly("c"), keep), "")
		wantText(t, w.ok("c-dump.yaml", topicOnly("c"), plain), "update subscription c/hook")
	})

	run("a new checkout", func(_ *testing.T, w workspace) {
		w.ok("1/d.yaml", topicWithPush("d")+rulesOf("dan:d dot:d2"), plain)
		w.fails("2/d.yaml", topicOnly("d")+rulesOf("dee:d"), plain, "rule dan consume d", "push of d/hook", "another team")
		w.fails("2/d.yaml", topicWithPush("d")+rulesOf("dan:d"), plain, "rule dot consume d2")
	})

	run("a file that a new checkout lacks", func(t *testing.T, w workspace) {
		w.write("1/i.yaml", topicOnly("i"))
		w.write("1/partners/ida.yaml", topicWithPush("i2")+rulesOf("ida:i"))
		_, err := w.applyPath("1", plain)
		must(t, err)
		w.write("2/i.yaml", topicOnly("i"))
		_, err = w.applyPath("2", plain)
		wantError(t, err, "rule ida consume i", "ida.yaml")
		must(t, os.RemoveAll(filepath.Join(w.dir, "1")))
		_, err = w.applyPath("2", plain)
		wantError(t, err, "rule ida consume i", "ida.yaml")
		_, err = w.applyPath("2", keep)
		must(t, err)
	})

	run("a new checkout that lacks a file about other topics", func(t *testing.T, w workspace) {
		w.ok("1/j.yaml", rulesOf("jo:j"), plain)
		w.ok("1/jim.yaml", topicWithPush("j2")+rulesOf("jim:j2"), plain)
		must(t, os.RemoveAll(filepath.Join(w.dir, "1")))
		w.fails("2/j.yaml", rulesOf("jo:j"), plain, "rule jim consume j2", "push of j2/hook")
		// A file that is still there is only applied separately.
		w.write("2/jim.yaml", topicWithPush("j2")+rulesOf("jim:j2"))
		w.ok("2/j.yaml", rulesOf("jo:j"), plain)
	})

	run("another team's directory", func(t *testing.T, w workspace) {
		w.ok("1/kim.yaml", rulesOf("kim:k"), plain)
		w.write("2/k.yaml", topicOnly("k"))
		_, err := w.applyPath("2", plain)
		must(t, err)
	})

	run("a new name", func(t *testing.T, w workspace) {
		w.ok("e.yaml", rulesOf("eve:e ed:e"), plain)
		w.fails("e.yaml", rulesOf("eve:e"), Options{Name: "e"}, "rule ed consume e")
		w.ok("other/e.yaml", rulesOf("eli:e"), Options{Name: "e2", KeepUndeclared: true})
		wantText(t, w.ok("other/e.yaml", rulesOf("eli:e"), Options{Name: "e2"}), "")
	})

	run("two teams at one path", func(t *testing.T, w workspace) {
		w.ok("f.yaml", rulesOf("fay:f1 f-ops f-audit:*"), plain)
		second := rulesOf("fred:f2 f-ops f-audit:*")
		w.fails("f.yaml", second, plain, "rule fay consume f1", "another team", "--name")
		w.fails("f.yaml", second, keep, "rule fay consume f1")
		wantText(t, w.ok("f.yaml", second, Options{Name: "f"}), "create rule fred consume f2")
	})

	run("two teams at one path with a common rule", func(t *testing.T, w workspace) {
		w.ok("l.yaml", rulesOf("lea:l1 l-audit:l"), plain)
		w.fails("l.yaml", rulesOf("lou:l2 l-audit:l"), plain, "rule lea consume l1", "another team", "--name")
		wantText(t, w.ok("l.yaml", rulesOf("l-audit:l l-audit:l3"), plain),
			"create rule l-audit consume l3; delete rule lea consume l1")
	})

	run("two teams with one file name", func(t *testing.T, w workspace) {
		w.ok("1/g.yaml", rulesOf("gil:g1 g-ops"), plain)
		wantText(t, w.ok("2/g.yaml", rulesOf("gus:g2 g-ops"), plain), "create rule gus consume g2")
	})

	run("a push without an origin", func(t *testing.T, w workspace) {
		w.ok("h.yaml", topicWithPush("h"), plain)
		_, err := w.UpdateSubscription(t.Context(),
			&tapedeckv1.UpdateSubscriptionRequest{Subscription: "h/hook", PushSource: new("")})
		must(t, err)
		w.ok("h-other.yaml", topicOnly("h2"), plain)
		w.fails("h.yaml", topicOnly("h"), plain, "push of h/hook", "--keep-undeclared")
		wantText(t, w.ok("h.yaml", topicOnly("h"), keep), "")
		wantText(t, w.ok("h.yaml", topicOnly("h"), plain), "")
		w.ok("h.yaml", topicWithPush("h"), plain)
		wantText(t, w.ok("h.yaml", topicOnly("h"), plain), "update subscription h/hook")
	})
}
