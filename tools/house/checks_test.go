package house

import (
	"go/ast"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	quotedName     = regexp.MustCompile(`"([^"]+)"`)
	anyCheck       = regexp.MustCompile(`"[^"]+"|\bTest[A-Z]|\bscenarios/|\.spec\.ts\b`)
	guaranteeTitle = regexp.MustCompile(`(?m)^\d+\. \*\*(.+?)\.\*\*`)
)

// simulatorChecks verifies the "Checked by" column of docs/reference/invariants.md: each row quotes
// checks that the simulator or the checker can report, or names a test or scenario. It also
// requires a row for each guarantee of DESIGN.md.
func simulatorChecks(t *Tree, page, design string) (breaches []Breach) {
	breach := func(what string) { breaches = append(breaches, Breach{"docs/reference/invariants.md", what}) }
	known := checkNames(t)
	for _, row := range append(tableRows(page, "Guarantee"), tableRows(page, "Invariant")...) {
		checks := row[len(row)-1]
		if len(row) != 3 || !anyCheck.MatchString(checks) {
			breach("the third column needs a quoted simulator check, a test or a scenario: " + row[0])
			continue
		}
		for _, m := range quotedName.FindAllStringSubmatch(checks, -1) {
			if !known[m[1]] {
				breach("the simulator has no check " + m[0])
			}
		}
	}
	_, guarantees, _ := strings.Cut(design, "## Guarantees\n")
	guarantees, _, _ = strings.Cut(guarantees, "\n## ")
	for _, m := range guaranteeTitle.FindAllStringSubmatch(guarantees, -1) {
		if !strings.Contains(page, "\n| "+m[1]+" |") {
			breach("no row for the guarantee " + m[1])
		}
	}
	return breaches
}

// checkNames returns the string literals of the simulator and the checker, up to their first
// colon. Every verdict starts with one.
func checkNames(t *Tree) map[string]bool {
	names := map[string]bool{}
	for _, f := range t.Files {
		if f.Test || f.Package() != "checker" && !strings.HasPrefix(f.Package(), "sim/internal/") {
			continue
		}
		for n := range ast.Preorder(f.AST) {
			if s, ok := n.(*ast.BasicLit); ok && s.Kind == token.STRING {
				name, _, _ := strings.Cut(strings.Trim(s.Value, `"`), ":")
				names[name] = true
			}
		}
	}
	return names
}

func TestInvariantsNameSimulatorChecks(t *testing.T) {
	checkPage(t, "docs/reference/invariants.md", func(tree *Tree, page string) ([]Breach, error) {
		design, err := os.ReadFile(filepath.Join(tree.Root, "DESIGN.md"))
		return simulatorChecks(tree, page, string(design)), err
	})
}

func TestMissingSimulatorChecksAreCaught(t *testing.T) {
	tree := snippet(t, "checker/a.go", `package checker; const a = "gap: %d"`)
	for cell, want := range map[string]string{`"gap"`: "", "core: TestA": "", `"gaps"`: "no check", "None": "third"} {
		wantBreach(t, simulatorChecks(tree, "| Invariant |\n| a | b | "+cell+" |", ""), want)
	}
	wantBreach(t, simulatorChecks(tree, "", "## Guarantees\n1. **Order.** Text"), "guarantee Order")
}
