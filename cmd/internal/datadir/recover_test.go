package datadir

import (
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestRecoverRejectsAnInvalidListOfLostNodes(t *testing.T) {
	for want, lost := range map[string][]model.NodeID{
		"--lost: name at least one node": nil,
		"--lost: node n2 is named twice": {"n2", "n3", "n2"},
	} {
		cmd := RecoverCmd{Data: t.TempDir(), Lost: lost, Yes: true}
		err := cmd.Run(t.Context(), &cli.Stdio{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("--lost %v: got %v, want %q", lost, err, want)
		}
	}
}
