package timeindex

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/internal/timeindex", map[string]fixtures.Codec{
		"index": fixtures.Wire[Index],
	})
}
