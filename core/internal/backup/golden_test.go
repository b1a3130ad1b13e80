package backup

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/internal/backup", map[string]fixtures.Codec{
		"manifest": fixtures.Wire[manifest],
	})
}
