package checker

import (
	"os"
	"strings"
	"testing"
)

// docs/reference/histories.md is what others write their recorders by: its example reads and
// is right, and the package comment explains every verdict.
func TestHistoriesAreDocumented(t *testing.T) {
	raw, err := os.ReadFile("../docs/reference/histories.md")
	if err != nil {
		t.Fatal(err)
	}
	page := string(raw)
	_, example, _ := strings.Cut(page, "```json\n")
	example, _, _ = strings.Cut(example, "```")
	h, final, err := Read(strings.NewReader(example))
	if err != nil {
		t.Fatal(err)
	}
	report, _ := CheckAll(h, final, DefaultBudget)
	if len(h.Ops) != 4 || report.Result() != OK {
		t.Errorf("the example has %d operations: %s", len(h.Ops), report)
	}
	comment, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append([]string{NotLinearizable}, order...) {
		if !strings.Contains(string(comment), "- "+name+": ") {
			t.Errorf("the verdict %q is not explained", name)
		}
	}
}
