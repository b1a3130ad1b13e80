package consumergroup

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/consumergroup", map[string]fixtures.Codec{
		"command":  fixtures.Wire[command],
		"snapshot": fixtures.Wire[state],
	})
}
