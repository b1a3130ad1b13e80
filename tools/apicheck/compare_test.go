package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// tree is a module's packages, by import path.
type tree map[string]*types.Package

func (t tree) Import(path string) (*types.Package, error) {
	if t[path] == nil {
		return nil, fmt.Errorf("no package %s", path)
	}
	return t[path], nil
}

// compile returns the public package p, which can use the declarations of package q.
func compile(t *testing.T, p, q string) tree {
	t.Helper()
	packages, files := tree{}, token.NewFileSet()
	add := func(name, source string) {
		file, err := parser.ParseFile(files, name+".go", "package "+name+"\n"+source, 0)
		if err == nil {
			config := types.Config{Importer: packages}
			packages[module+name], err = config.Check(module+name, files, []*ast.File{file}, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	add("q", "const Used = 0\n"+q)
	add("p", fmt.Sprintf("import %q\nconst _ = q.Used\n%s", module+"q", p))
	return packages
}

func TestChanges(t *testing.T) {
	for _, test := range []struct{ name, oldP, oldQ, p, q, want string }{
		{name: "additions", oldP: "type T struct{ A int }", p: "type T struct{ A, B int }; func F() {}"},
		{name: "removal", oldP: "func F() {}; func f() {}", want: "p.F is removed"},
		{name: "signature", oldP: "func F(int) {}", p: "func F(uint) {}", want: "p.F has another type"},
		{name: "constant", oldP: "const C = 1", p: "const C = 2", want: "p.C has another value"},
		{name: "method", oldP: "type T int; func (T) M() {}", p: "type T int; func (*T) M() {}", want: "p.T.M is removed"},
		{name: "interface", oldP: "type I interface{ M() }", p: "type I interface{ M(); N() }", want: "p.I has a new method"},
		{name: "comparable", oldP: "type T struct{}", p: "type T struct{ f func() }", want: "p.T is no longer comparable"},
		{name: "alias", oldP: "type T struct{ Next *T }; func F(T) {}",
			p: "type T = q.U; func F(q.U) {}", q: "type U struct{ Next *U }"},
		{name: "alias without a field", oldP: "type T struct{ A int }",
			p: "type T = q.U", q: "type U struct{}", want: "p.T.A is removed"},
		{name: "copy of a type", oldP: "type T int; func F(T) {}",
			p: "type T int; func F(q.T) {}", q: "type T int", want: "p.F has another type"},
		{name: "exposed type", oldP: "var V q.U", oldQ: "type U struct{ A int }; func (U) M() {}; func F() {}",
			p: "var V q.U", q: "type U struct{}", want: "q.U.A is removed"},
	} {
		c := newComparison(compile(t, test.p, test.q))
		c.comparePackage(compile(t, test.oldP, test.oldQ)[module+"p"])
		if got := strings.Join(c.changes(), "; "); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
