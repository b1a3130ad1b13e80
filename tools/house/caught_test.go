package house

import (
	"go/token"
	"strings"
	"testing"
	"testing/fstest"
)

// Each check must catch what it is for. One breach is wanted per snippet that
// says what to find, none for those that say nothing.

func snippet(t *testing.T, name, source string) *Tree {
	t.Helper()
	tree := &Tree{Root: loaded(t).Root, Fset: token.NewFileSet()}
	if err := tree.Add(name, []byte(source)); err != nil {
		t.Fatal(err)
	}
	return tree
}

func wantBreach(t *testing.T, got []Breach, want string) {
	t.Helper()
	switch {
	case want == "" && len(got) > 0:
		t.Errorf("caught what is right: %v", got)
	case want != "" && (len(got) != 1 || !strings.Contains(got[0].String(), want)):
		t.Errorf("got %v, want one with %q", got, want)
	}
}

const testLattice = `
core/model:            # nobody
core/a:                core/model go.etcd.io/raft/v3
core/...:              core/model
cmd/...:               std core/... github.com/alecthomas/kong
`

func TestImportsAreCaught(t *testing.T) {
	l, err := parseLattice(testLattice)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ pkg, imported, want string }{
		{"core/model", "fmt", ""},
		{"core/model", "time", ""},
		{"core/model", "os", "no machine"},
		{"core/model", "net/http", "no network"},
		{"core/model", "sync", "one thread"},
		{"core/model", "math/rand/v2", "seeded source"},
		{"core/model", "expvar", "not among the standard packages"},
		{"core/model", module + "/core/a", "does not allow"},
		{"core/a", module + "/core/model", ""},
		{"core/a", module + "/core/modelled", "does not allow"},
		{"core/a", "go.etcd.io/raft/v3", ""},
		{"core/a", "go.etcd.io/raft/v3/raftpb", ""},
		{"core/a", "go.etcd.io/raftlike", "outsiders"},
		{"core/a/b", "go.etcd.io/raft/v3", "outsiders"},
		{"core/a/b", module + "/core/model", ""},
		{"cmd/x", "os", ""},
		{"cmd/x", module + "/core/a", ""},
		{"cmd/x", module + "/node", "does not allow"},
		{"web", "fmt", "not in tools/house/lattice.txt"},
	} {
		t.Run(c.pkg+" "+c.imported, func(t *testing.T) {
			tree := snippet(t, c.pkg+"/x.go", "package x\nimport _ \""+c.imported+"\"\n")
			wantBreach(t, imports(tree, l), c.want)
		})
	}
	inTest := snippet(t, "core/model/x_test.go", "package x\nimport _ \"os\"\n")
	wantBreach(t, imports(inTest, l), "")
	if l.pure("cmd/x") || !l.pure("core/a/b") || l.pure("web") {
		t.Error("pure is what is in the table without std")
	}
	if _, err := parseLattice("no colon"); err == nil {
		t.Error("a broken table was read")
	}
}

var impurities = []struct{ name, body, want string }{
	{"clock", `var _ = time.Now()`, "time.Now"},
	{"clock as a value", `var now = time.Now`, "time.Now"},
	{"duration", `const d = 3 * time.Second`, ""},
	{"sleep", `func f() { time.Sleep(1) }`, "time.Sleep"},
	{"timer", `func f() { time.NewTimer(1) }`, "time.NewTimer"},
	{"own method called Now", `type h struct{}; func (h) Now() int { return 1 }; var _ = h{}.Now()`, ""},
	{"go", `func f() { go f() }`, "go statement"},
	{"channel", `var c chan int`, "channel"},
	{"select", `func f() { select {} }`, "select"},
	{"global random", `var _ = rand.IntN(3)`, "rand/v2.IntN"},
	{"seeded random", `var _ = rand.New(rand.NewPCG(1, 2)).IntN(3)`, ""},
	{"print", `func f() { fmt.Println() }`, "fmt.Println"},
	{"range over a map", `func f() { for k := range m { g(k) } }`, "range over a map"},
	{"range over a named map", `func f() { for k := range named(m) { g(k) } }`, "range over a map"},
	{"range over a generic map", `func f[M ~map[int]int](m M) { for k := range m { g(k) } }`, "range over a map"},
	{"range over a slice", `func f() { for k := range []int{} { g(k) } }`, ""},
	{"range without key", `func f() { for range m { g(0) } }`, ""},
	{"sorted keys", `func f() { for _, k := range slices.Sorted(maps.Keys(m)) { g(k) } }`, ""},
	{"keys", `func f() { for k := range maps.Keys(m) { g(k) } }`, "maps.Keys"},
	{"values collected", `var _ = slices.Collect(maps.Values(m))`, "maps.Values"},
	{"sorted afterwards", `func f() { var s []int; for k := range m { s = append(s, k) }; slices.Sort(s); g(s[0]) }`, ""},
	{"not sorted", `func f() { var s []int; for k := range m { s = append(s, k) }; g(s[0]) }`, "range over a map"},
	{"another sorted",
		`func f() { var s, u []int; for k := range m { s = append(s, k) }; slices.Sort(u) }`, "range over a map"},
	{"copied by key", `func f() { n := map[int]int{}; for k, v := range m { n[k] = v } }`, ""},
	{"written to one place", `func f() { n := map[int]int{}; for k := range m { n[0] = k } }`, "range over a map"},
	{"counted", `func f() (n int) { for _, v := range m { if v > 3 { n += v } }; return }`, ""},
	{"counted with a call", `func f() (n int) { for _, v := range m { n += id(v) }; return }`, "range over a map"},
	{"floats added", `func f() (n float64) { for _, v := range m { n += float64(v) }; return }`, "range over a map"},
	{"greatest", `func f() (n int) { for k := range m { n = max(n, k) }; return }`, ""},
	{"first found", `func f() int { for k := range m { return k }; return 0 }`, "range over a map"},
	{"excused", "func f() {\n// order: g adds to a set\nfor k := range m { g(k) } }", ""},
	{"excused on the line", "func f() {\nfor k := range m { // order: g adds to a set\n g(k) } }", ""},
	{"excused without a reason", "func f() {\n// order:\nfor k := range m { g(k) } }", "range over a map"},
}

func TestImpuritiesAreCaught(t *testing.T) {
	types, err := newTypes(loaded(t), "time", "fmt", "maps", "slices", "math/rand/v2")
	if err != nil {
		t.Fatal(err)
	}
	const head = `package x
import ("fmt"; "maps"; "math/rand/v2"; "slices"; "time")
type named map[int]int
var m map[int]int
func g(int) {}
func id(i int) int { return i }
var _, _, _, _ = fmt.Sprint, time.UTC, slices.Max[[]int], maps.Clone[named]
var _ *rand.Rand
`
	for _, c := range impurities {
		t.Run(c.name, func(t *testing.T) {
			types.tree = snippet(t, "core/x/x.go", head+c.body+"\n")
			got, err := types.purity("core/x")
			if err != nil {
				t.Fatal(err)
			}
			wantBreach(t, got, c.want)
		})
	}
}

func TestDeadLinksAreCaught(t *testing.T) {
	for text, want := range map[string]string{
		"[a](docs/a.md), [b](docs/a.md#b), [c](https://x.test/c)": "",
		"```\nmake(map[string](docs))\n```":                       "",
		"see [a](docs/b.md)":                                      "links to docs/b.md",
	} {
		tree := fstest.MapFS{"README.md": {Data: []byte(text)}, "docs/a.md": {Data: []byte("# B\n[up](../README.md)")}}
		got, err := Links(tree)
		if err != nil {
			t.Fatal(err)
		}
		wantBreach(t, got, want)
	}
}

func TestDeadAnchorsAreCaught(t *testing.T) {
	const page = "# Kafka's `max_bytes`, 2.0\n## Limits\n## Limits\n```sh\n# comment\n```\n"
	for _, c := range []struct{ text, want string }{
		{"[a](docs/a.md#kafkas-max_bytes-20)", ""},
		{"[a](docs/a.md#limits), [b](docs/a.md#limits-1)", ""},
		{"# Top\n[a](#top), [b](a.go#L1)", ""},
		{"[a](docs/a.md#limit)", "docs/a.md#limit,"},
		{"[a](docs/a.md#limits-2)", "docs/a.md#limits-2,"},
		{"[a](docs/a.md#comment)", "docs/a.md#comment,"},
		{"[a](#limits)", "links to #limits,"},
	} {
		tree := fstest.MapFS{"README.md": {Data: []byte(c.text)}, "docs/a.md": {Data: []byte(page)}, "a.go": {}}
		got, err := Links(tree)
		if err != nil {
			t.Fatal(err)
		}
		wantBreach(t, got, c.want)
	}
}

func TestDesignsThatDisagreeAreCaught(t *testing.T) {
	tree := snippet(t, "tools/house/x_test.go", "package house\nfunc TestImports() {}\n")
	for _, name := range []string{"tools/house/x.go", "tools/internal/house/x.go"} {
		if err := tree.Add(name, []byte("package house\n")); err != nil {
			t.Fatal(err)
		}
	}
	const packages = "| Package | Responsibility |\n| --- | --- |\n"
	const row = "\n| Invariant | Prevents | Checked by |\n| --- | --- | --- |\n| a | b | "
	for _, c := range []struct {
		check      func(*Tree, string) ([]Breach, error)
		page, want string
	}{
		{design, packages + "| tools/house | rules |\n", ""},
		{design, packages + "| tools | rules |\n", "no row for tools/house"},
		{design, packages + "| tools/house, tools/home | rules |\n", "tools/home, which does not exist"},
		{invariants, row + "tools/house: TestImports (always); the simulator |\n", ""},
		{invariants, row + "client/sqlstore/example: TestCrashAtEachStep |\n", ""},
		{invariants, packages, "no table of invariants"},
		{invariants, row + "x |\n" + row + "tools/house: TestImport |\n", "TestImport does not exist in tools/house"},
		{invariants, row + "the simulator; core: TestImports |\n", "TestImports does not exist in core"},
		{invariants, row + "TestImports |\n", "name the package"},
		{invariants, row + "scenarios/none.txt |\n", "scenarios/none.txt does not exist"},
	} {
		got, err := c.check(tree, c.page)
		if err != nil {
			t.Fatal(err)
		}
		wantBreach(t, got, c.want)
	}
}
