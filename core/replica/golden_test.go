package replica

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/replica", map[string]fixtures.Codec{
		"ready": fixtures.Wire[ready],
		"base":  fixtures.Wire[base],
	})
}
