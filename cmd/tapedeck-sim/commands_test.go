package main

import (
	"path/filepath"
	"strings"
	"testing"
)

// The make targets that use these commands are not part of CI.
func TestCommandsRunAtASmallSize(t *testing.T) {
	history := filepath.Join(t.TempDir(), "history.jsonl")
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"bench", "--seeds=1", "--light=5s"}, "events per core-second"},
		{[]string{"run", "--seed=1", "--quiet"}, "seed 1 passed"},
		{[]string{"draw", "--operations=100", history}, ""},
		{[]string{"check", history}, "linearizable"},
	} {
		ctx, err := newParser(new(cli)).Parse(c.args)
		if err != nil {
			t.Fatal(err)
		}
		var printed strings.Builder
		out := &output{Writer: &printed}
		err = ctx.Run(out)
		if err != nil || out.exit != 0 || !strings.Contains(printed.String(), c.want) {
			t.Errorf("%s: got %v and exit code %d, want success and %q in:\n%s", c.args, err, out.exit, c.want, &printed)
		}
	}
}
