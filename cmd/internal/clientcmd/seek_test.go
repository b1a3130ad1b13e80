package clientcmd

import (
	"io"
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

func TestSeekTellsDatesFromPositions(t *testing.T) {
	request := func(topic, target string) (*tapedeckv1.SeekRequest, error) {
		c := subscriptionSeekCmd{Ref: topic + "/mail", Target: target}
		return c.request(&cli.Stdio{Err: io.Discard}, nil)
	}
	if req, err := request("orders", "2026/12/30"); req.GetTime() == nil {
		t.Errorf("a date: %v, %v", req, err)
	}
	if req, err := request("2026", "2026/12/30"); req.GetOffsets() == nil {
		t.Errorf("a position: %v, %v", req, err)
	}
	for _, target := range []string{"12/30/2026", "2026/13/01", "30.12.2026"} {
		if _, err := request("orders", target); err == nil || !strings.Contains(err.Error(), "a time (") {
			t.Errorf("%s: %v", target, err)
		}
	}
}
