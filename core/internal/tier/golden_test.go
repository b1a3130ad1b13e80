package tier

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/internal/tier", map[string]fixtures.Codec{
		"index":            fixtures.Wire[index],
		"partition backup": fixtures.Wire[Backup],
	})
}
