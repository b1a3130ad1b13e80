package clientcmd

import (
	"slices"
	"strings"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

func TestStatusSaysNoAlarmsOnlyIfItKnows(t *testing.T) {
	stuck := &tapedeckv1.Alarm{Title: "Stuck", ConsumerGroup: "a\x1b[2J", Summary: "It is stuck.", Advice: "Look."}
	for want, report := range map[string]*tapedeckv1.AlarmReport{
		"no alarms\n":                           {},
		"UNKNOWN  n1 runs an older release":     nil,
		"UNKNOWN  n2 did not report.\n":         {Unchecked: []string{"n2 did not report."}},
		"    Look.\nand 480 less urgent alarms": {Alarms: slices.Repeat([]*tapedeckv1.Alarm{stuck}, 100), Total: 500},

		`STUCK  group "a\x1b[2J": It is stuck.`: {Alarms: []*tapedeckv1.Alarm{stuck}, Total: 1},
	} {
		var out strings.Builder
		showAlarms(newPrinter(&cli.Stdio{Out: &out}, false), &tapedeckv1.GetClusterResponse{Self: "n1", AlarmReport: report})
		got := out.String()
		if !strings.Contains(got, want) || strings.Contains(got, "no alarms") != (want == "no alarms\n") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
