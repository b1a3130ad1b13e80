package main

import (
	"testing"

	"github.com/alecthomas/kong"
)

func TestOnlyTheNamedCommandIsBuilt(t *testing.T) {
	commands := func(args ...string) []*kong.Node {
		return kong.Must(new(root), append(parserOptions(), ignoreOtherCommands(args))...).Model.Children
	}
	all := kong.Must(new(root), parserOptions()...).Model.Children
	for _, command := range all {
		if command.Name == "help" || command.Name == "completion" {
			continue
		}
		if got := commands(command.Name); len(got) != 1 || got[0].Name != command.Name {
			t.Errorf("%s: %d commands were built", command.Name, len(got))
		}
	}
	for _, args := range [][]string{{"help"}, {"completion"}, {"topci"}, {"--help"}, {"pub", "--config=a.yaml"}} {
		if got := commands(args...); len(got) != len(all) {
			t.Errorf("%v: %d of %d commands were built", args, len(got), len(all))
		}
	}
}
