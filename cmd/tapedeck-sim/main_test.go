package main

import (
	"flag"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/reference"
)

var updateReference = flag.Bool("update", false, "regenerate docs/reference/cli.md")

func TestReference(t *testing.T) {
	const page = "../../docs/reference/cli.md"
	if err := reference.Check(page, newParser(new(cli)).Model, nil, *updateReference); err != nil {
		t.Error(err)
	}
}

func TestVersion(t *testing.T) {
	for _, arg := range []string{"version", "--version"} {
		ctx, err := newParser(new(cli)).Parse(asMeant([]string{arg}))
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		if err := ctx.Run(&output{Writer: &b}); err != nil || !strings.HasPrefix(b.String(), "tapedeck-sim ") ||
			!strings.Contains(b.String(), runtime.Version()) {
			t.Errorf("%s: %q, %v", arg, &b, err)
		}
	}
}

func TestFlagValues(t *testing.T) {
	var c cli
	if _, err := newParser(&c).Parse([]string{"bench", "--light", "1.5d"}); err != nil || c.Bench.Light != 36*time.Hour {
		t.Errorf("--light: %v, %v", c.Bench.Light, err)
	}
	if _, err := newParser(&c).Parse([]string{"run", "--seed", "010"}); err != nil || c.Run.Seed != 10 {
		t.Errorf("--seed: %v, %v", c.Run.Seed, err)
	}
	if from, until, err := parseSpan("1min..1d"); err != nil || from != time.Minute || until != 24*time.Hour {
		t.Errorf("--events: %v..%v, %v", from, until, err)
	}
}

func TestHelpHasGroupsAndExamples(t *testing.T) {
	var help strings.Builder
	parser := newParser(new(cli))
	parser.Stdout, parser.Exit = &help, func(int) {}
	_, _ = parser.Parse([]string{"--help"}) // without the exit, it misses a command
	forUsers, forDevelopers, _ := strings.Cut(help.String(), "Develop Tapedeck:")
	hasUngrouped := strings.Contains(forUsers, "Commands:")
	if hasUngrouped || !strings.Contains(forUsers, "\n  exec ") || !strings.Contains(forDevelopers, "\n  blind ") {
		t.Errorf("got:\n%s", &help)
	}
	examples := strings.Split(helpExample, "\ttapedeck-sim ")[1:]
	for _, lines := range commandExamples {
		for _, line := range lines {
			examples = append(examples, strings.TrimPrefix(line, "tapedeck-sim "))
		}
	}
	for _, example := range examples {
		if _, err := newParser(new(cli)).Parse(strings.Fields(example)); err != nil {
			t.Errorf("%s: %v", example, err)
		}
	}
}

func TestNoArgumentsShowHelp(t *testing.T) {
	if got := asMeant(nil); len(got) != 1 || got[0] != "--help" {
		t.Errorf("asMeant(nil) = %q, want --help", got)
	}
}
