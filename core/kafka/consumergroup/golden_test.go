package consumergroup

import (
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

// recordedSnapshot decodes a snapshot. The releases called its assignedMember a Member.
func recordedSnapshot(data []byte) (any, []byte, error) {
	value, encoded, err := fixtures.Wire[state](data)
	recorded := func(path, value string) (string, string) {
		return strings.Replace(path, ".assignedMember.", ".Member.", 1), value
	}
	return fixtures.Renamed{Value: value, Recorded: recorded}, encoded, err
}

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/consumergroup", map[string]fixtures.Codec{
		"command":  fixtures.Wire[command],
		"snapshot": recordedSnapshot,
	})
}
