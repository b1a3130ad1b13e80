package main

import (
	"os"
	"strings"
	"testing"
)

// The guide's program and its fault file run as TestEachOrderGetsAMail.
func TestGuideShowsTheMailer(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/guides/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"mailer_test.go", "testdata/guide.faults"} {
		if text, err := os.ReadFile(name); err != nil || !strings.Contains(string(guide), string(text)) {
			t.Errorf("docs/guides/testing.md does not match %s: %v", name, err)
		}
	}
}
