package meta

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/meta", map[string]fixtures.Codec{
		"founding": fixtures.Wire[Founding],
		"command":  fixtures.Wire[command],
		"snapshot": fixtures.Wire[state],
	})
}
