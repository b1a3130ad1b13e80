package subscription

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/subscription", map[string]fixtures.Codec{
		"command":  fixtures.Wire[entry],
		"snapshot": fixtures.Wire[snapshot],
	})
}
