package world

import (
	"os"
	"strings"
	"testing"
)

func TestTheManualAllowsEveryExcuse(t *testing.T) {
	for _, e := range excuses {
		page, err := os.ReadFile("../../../docs/" + e.Page)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(strings.Join(strings.Fields(string(page)), " "), e.Sentence) {
			t.Errorf("%s does not say %q, so nothing excuses: %s", e.Page, e.Sentence, e.Name)
		}
	}
}
