package errtext

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestEscape(t *testing.T) {
	got := Escape("a\x1b[2J\u009b\r\n\xffö\u202e", "\n")
	if want := `a\x1b[2J\u009b\r` + "\n" + `\xffö\u202e`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestShortenKeepsBothEnds(t *testing.T) {
	got := Shorten("start"+strings.Repeat("ö", 1000)+"end", 40)
	if len(got) > 45 || !utf8.ValidString(got) || !strings.HasPrefix(got, "start") || !strings.HasSuffix(got, "end") {
		t.Errorf("got %q", got)
	}
}
