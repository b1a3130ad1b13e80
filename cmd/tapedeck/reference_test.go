package main

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/tapedeck/tapedeck/cmd/internal/clientcmd"
	"github.com/tapedeck/tapedeck/internal/testkit/reference"
)

const referencePage = "../../docs/reference/cli.md"

var updateReference = flag.Bool("update", false, "regenerate docs/reference/cli.md")

func TestReference(t *testing.T) {
	app := kong.Must(new(root), parserOptions()...).Model
	common := kong.Must(new(clientcmd.Flags), append(parserOptions(), kong.NoDefaultHelp())...).Model.Flags
	if err := reference.Check(referencePage, app, common, *updateReference); err != nil {
		t.Error(err)
	}
}

func TestDocumentedConfiguration(t *testing.T) {
	page, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(page), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	t.Setenv("TAPEDECK_CONFIG", configFile(t, example))
	if r, err := parsed(t, "serve"); err != nil || len(r.Serve.Peers) != 3 {
		t.Errorf("serve: %+v, %v", r.Serve, err)
	}
	if r, err := parsed(t, "pub", "t"); err != nil || r.Pub.Key != "007" {
		t.Errorf("pub: %+v, %v", r.Pub, err)
	}
}

// Each variable adds about 5 ms to every command; see expandHelp.
func TestParserHasNoGlobalVariables(t *testing.T) {
	if vars := kong.Must(new(root), parserOptions()...).Model.Vars(); len(vars) > 0 {
		t.Errorf("the parser has %d variables", len(vars))
	}
}
