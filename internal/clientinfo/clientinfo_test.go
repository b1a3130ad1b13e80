package clientinfo

import (
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
)

func TestCleanKeepsBoundedPrintableText(t *testing.T) {
	almostFull := strings.Repeat("x", call.MaxClientInfoBytes-1)
	for text, want := range map[string]string{
		"tapedeck-go/0.6.0 (é)":    "tapedeck-go/0.6.0 (é)",
		"a\x1b[2J\tb\xff\u202ec\n": "a[2Jbc",
		almostFull + "yz":          almostFull + "y",
		almostFull + "éz":          almostFull,
	} {
		if got := Clean(text); got != want {
			t.Errorf("Clean(%q) = %q, want %q", text, got, want)
		}
	}
}
