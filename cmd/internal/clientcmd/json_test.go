package clientcmd

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"unicode"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

func TestJSONOutputHasNoControlCharacters(t *testing.T) {
	const text = "\x1b[2J \u009b2J \\\u009d \x7f é\u00a0"
	var out strings.Builder
	p := newPrinter(&cli.Stdio{Out: &out}, true)
	err := errors.Join(p.value(map[string]string{"id": text}, ""), p.proto(&tapedeckv1.NodeInfo{Id: text}, nil))
	if err != nil || strings.Count(out.String(), "\n") != 2 {
		t.Fatalf("%v: %q", err, &out)
	}
	for line := range strings.FieldsFuncSeq(out.String(), func(r rune) bool { return r == '\n' }) {
		var got struct{ ID string }
		err := json.Unmarshal([]byte(line), &got)
		if err != nil || got.ID != text || strings.ContainsFunc(line, unicode.IsControl) {
			t.Errorf("%q: %v", line, err)
		}
	}
}
