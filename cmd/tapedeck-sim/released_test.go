package main

import (
	"testing"

	"github.com/alecthomas/kong"

	"github.com/tapedeck/tapedeck/tools/released"
)

func TestReleasedCommandLine(t *testing.T) {
	parser, err := kong.New(new(cli), kong.Name("tapedeck-sim"), helpTexts)
	if err != nil {
		t.Fatal(err)
	}
	released.CheckCommandLine(t, parser.Model)
}
