package house

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// tree is the whole tree, parsed once.
var tree = sync.OnceValues(func() (*Tree, error) {
	root, err := findRoot()
	if err != nil {
		return nil, err
	}
	return load(root)
})

func loaded(t *testing.T) *Tree {
	t.Helper()
	tree, err := tree()
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

func lattice(t *testing.T) *Lattice {
	t.Helper()
	text, err := os.ReadFile("lattice.txt")
	if err != nil {
		t.Fatal(err)
	}
	l, err := parseLattice(string(text))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func report(t *testing.T, breaches []Breach) {
	t.Helper()
	for _, b := range breaches {
		t.Error(b)
	}
}

func TestImports(t *testing.T) { report(t, imports(loaded(t), lattice(t))) }

// The bans must hold for all that the simulator runs, whatever the table says.
func TestPureTrees(t *testing.T) {
	l := lattice(t)
	for _, pkg := range packages(loaded(t)) {
		first, _, _ := strings.Cut(pkg, "/")
		simulated := slices.Contains([]string{"core", "sim", "checker"}, first) ||
			slices.Contains([]string{"node", "disk/record", "disk/segment"}, pkg)
		// These packages drive tests; the simulator does not run them.
		harness := slices.ContainsFunc([]string{"sim/apptest/", "sim/simtest/", "sim/internal/testrun/"},
			func(tree string) bool { return strings.HasPrefix(pkg+"/", tree) })
		if simulated && !harness && !l.pure(pkg) {
			t.Errorf("%s must be pure: take std out of its line in lattice.txt", pkg)
		}
	}
}

func TestPurity(t *testing.T) {
	tree, l := loaded(t), lattice(t)
	pure := slices.DeleteFunc(packages(tree), func(pkg string) bool { return !l.pure(pkg) })
	if len(pure) < 5 {
		t.Fatalf("only %v would be checked", pure)
	}
	var patterns []string
	for _, pkg := range pure {
		patterns = append(patterns, "./"+pkg)
	}
	types, err := newTypes(tree, patterns...)
	if err != nil {
		t.Fatal(err)
	}
	for _, pkg := range pure {
		breaches, err := types.purity(pkg)
		if err != nil {
			t.Error(err)
		}
		report(t, breaches)
	}
}

// packages lists folders with non-test Go files, sorted.
func packages(tree *Tree) []string {
	var all []string
	for _, f := range tree.Files {
		if !f.Test && f.Package() != "." {
			all = append(all, f.Package())
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func TestDesign(t *testing.T) { checkPage(t, "docs/internals/packages.md", design) }

func TestInvariants(t *testing.T) { checkPage(t, "docs/reference/invariants.md", invariants) }

func checkPage(t *testing.T, name string, check func(*Tree, string) ([]Breach, error)) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(loaded(t).Root, name))
	if err != nil {
		t.Fatal(err)
	}
	breaches, err := check(loaded(t), string(text))
	if err != nil {
		t.Fatal(err)
	}
	report(t, breaches)
}

func TestLinks(t *testing.T) {
	breaches, err := Links(os.DirFS(loaded(t).Root))
	if err != nil {
		t.Fatal(err)
	}
	report(t, breaches)
}

func TestChangelogIsShort(t *testing.T) {
	const maxBytes = 13_000
	info, err := os.Stat(filepath.Join(loaded(t).Root, "CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	if info.Size() > maxBytes {
		t.Errorf("CHANGELOG.md has %d bytes, over %d: keep only what an upgrader must do or can notice",
			info.Size(), maxBytes)
	}
}

func buildFor(t *testing.T, system, processor string, patterns ...string) {
	t.Helper()
	cmd := exec.Command("go", append([]string{"build", "-o", os.DevNull}, patterns...)...)
	cmd.Dir = loaded(t).Root
	cmd.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+processor, "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s on %s: %v: %v\n%s", system, processor, patterns, err, out)
	}
}
