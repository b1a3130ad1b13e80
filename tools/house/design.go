package house

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	testName     = regexp.MustCompile(`\b(Test|Fuzz)[A-Z]\w*`)
	packageName  = regexp.MustCompile(`^\s*([a-z][\w/-]*): `)
	scenarioName = regexp.MustCompile(`\bscenarios/[\w/]+\.txt`)
)

// design checks the package map in docs/internals/packages.md: it lists every package except
// internal ones, and every directory that it lists exists.
func design(t *Tree, design string) ([]Breach, error) {
	var breaches []Breach
	breach := func(what string) { breaches = append(breaches, Breach{"docs/internals/packages.md", what}) }
	mapped := map[string]bool{}
	for _, row := range tableRows(design, "Package") {
		for _, folder := range strings.Split(row[0], ", ") {
			mapped[folder] = true
			if _, err := os.Stat(filepath.Join(t.Root, folder)); err != nil {
				breach("the package map lists " + folder + ", which does not exist")
			}
		}
	}
	for _, f := range t.Files {
		pkg := f.Package()
		if !f.Test && !f.Generated && !mapped[pkg] && !strings.Contains("/"+pkg+"/", "/internal/") {
			mapped[pkg] = true
			breach("the package map has no row for " + pkg)
		}
	}
	return breaches, nil
}

// invariants checks that the tests and scenarios named in docs/reference/invariants.md exist.
func invariants(t *Tree, page string) ([]Breach, error) {
	var breaches []Breach
	breach := func(what string) { breaches = append(breaches, Breach{"docs/reference/invariants.md", what}) }
	invariants := tableRows(page, "Invariant")
	if len(invariants) == 0 {
		breach("the page has no table of invariants")
	}
	for _, row := range invariants {
		for _, keeper := range strings.Split(row[len(row)-1], ";") {
			names := testName.FindAllString(keeper, -1)
			if len(names) == 0 {
				continue
			}
			pkg := packageName.FindStringSubmatch(keeper)
			if pkg == nil {
				breach("name the package of these tests:" + keeper)
				continue
			}
			there, err := functions(t, pkg[1])
			if err != nil {
				return nil, err
			}
			for _, name := range names {
				if !slices.Contains(there, name) {
					breach(name + " does not exist in " + pkg[1])
				}
			}
		}
	}
	for _, name := range scenarioName.FindAllString(page, -1) {
		if _, err := os.Stat(filepath.Join(t.Root, name)); err != nil {
			breach(name + " does not exist")
		}
	}
	return breaches, nil
}

// tableRows returns the body rows, split into cells, of every Markdown table whose
// first column has the given title.
func tableRows(text, title string) (rows [][]string) {
	inside := false
	for line := range strings.SplitSeq(text, "\n") {
		cells := strings.Split(strings.Trim(line, "| "), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		switch {
		case !strings.HasPrefix(line, "|"):
			inside = false
		case strings.EqualFold(cells[0], title):
			inside = true
		case inside && cells[0] != "---":
			rows = append(rows, cells)
		}
	}
	return rows
}

// functions are a package's, tests included; it may be a module of its own.
func functions(t *Tree, pkg string) ([]string, error) {
	if _, err := os.Stat(filepath.Join(t.Root, pkg, "go.mod")); err == nil {
		nested, err := load(filepath.Join(t.Root, pkg))
		if err != nil {
			return nil, err
		}
		t, pkg = nested, "."
	}
	var names []string
	for _, f := range t.Files {
		if f.Package() != pkg {
			continue
		}
		for _, d := range f.AST.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil {
				names = append(names, fn.Name.Name)
			}
		}
	}
	return names, nil
}
