package clientcmd

import (
	"strings"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

func TestASeekBelowTheLogStartWarns(t *testing.T) {
	before := []*tapedeckv1.SubscriptionPartition{{Cursor: 60, LogStart: 50, HighWatermark: 60}}
	for cursor, warns := range map[uint64]bool{20: true, 50: false} {
		var out strings.Builder
		noteSeek(&cli.Stdio{Err: &out}, "%s %d%s", before, []*tapedeckv1.SeekCursor{{Cursor: cursor}})
		if strings.Contains(out.String(), "warning") != warns || strings.Contains(out.String(), "30 messages") != warns {
			t.Errorf("seek to %d: %s", cursor, &out)
		}
	}
}
