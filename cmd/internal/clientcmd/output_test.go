package clientcmd

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestDurationsAreWrittenAsFlagsTakeThem(t *testing.T) {
	for text, d := range map[string]time.Duration{
		"0s": 0, "250ms": 250 * time.Millisecond, "30s": 30 * time.Second, "1m": time.Minute, "1m30s": 90 * time.Second,
		"10m": 10 * time.Minute, "1h": time.Hour, "1h0m5s": time.Hour + 5*time.Second, "1d": 24 * time.Hour,
		"7d": 7 * 24 * time.Hour, "6d23h": 7*24*time.Hour - time.Hour, "2d1h": 49 * time.Hour,
	} {
		if got := ago(durationpb.New(d)); got != text {
			t.Errorf("%v is written as %s", d, got)
		}
		if back, err := cli.ParseDuration(text); err != nil || back != d {
			t.Errorf("%s is read as %v, %v", text, back, err)
		}
	}
	if got := ago(durationpb.New(model.RetentionForever - time.Hour)); got != "forever" {
		t.Errorf("the remaining retention is printed as %s", got)
	}
	if got := ago(durationpb.New(24*time.Hour - time.Millisecond)); got != "1d" {
		t.Errorf("nearly a day is written as %s", got)
	}
}

func TestReadableKeepsTerminalsSafe(t *testing.T) {
	for in, want := range map[string]string{
		"plain é": "plain é", "tab\there": "tab\there", "\x1b[2J": `"\x1b[2J"`, "\xff": `"\xff"`, "": "",
		"\u009b2J": `"\u009b2J"`,
	} {
		if got := readable([]byte(in)); got != want {
			t.Errorf("%q is shown as %q, not %q", in, got, want)
		}
	}
	var out strings.Builder
	p := newPrinter(&cli.Stdio{Out: &out}, false)
	p.facts("reason", "\x1b[2J")
	if err := p.table("A B", [][]any{{"\x1b[2J", "in\ttwo"}}); err != nil {
		t.Fatal(err)
	}
	if want := "reason  \"\\x1b[2J\"\nA          B\n\"\\x1b[2J\"  \"in\\ttwo\"\n"; out.String() != want {
		t.Errorf("%q, not %q", out.String(), want)
	}
}

func TestSubscriptionStates(t *testing.T) {
	for text, want := range map[string][2]string{
		`{"lag":2,"members":[{}]}`:                                {"2", "active"},
		`{"lag":2,"members":[{}],"diagnosis":{"alarm":true}}`:     {"2", "alarm"},
		`{"lag":2,"members":[{},{"stalledFor":"1s"}]}`:            {"2", "stalled"},
		`{"lag":2,"partitions":[{},{"error":{}}]}`:                {"2+", "error"},
		`{"lag":2,"partitions":[{"error":{},"highWatermark":2}]}`: {"2", "blocked"},
	} {
		s := &tapedeckv1.GetSubscriptionResponse{}
		err := protojson.Unmarshal([]byte(text), s)
		if lag, state := stateOf(s); err != nil || [2]string{lag, state} != want {
			t.Errorf("%s: got %s %s, %v; want %v", text, lag, state, err, want)
		}
	}
	if lag, state := stateOf(nil); lag != "" || state != "unknown" {
		t.Errorf("an unreadable subscription is %s %s", lag, state)
	}
	for state, complete := range map[string]bool{"unknown": false, "error": false, "blocked": true, "stalled": true} {
		err := checkStatesComplete([]subscriptionState{{lag: "0", state: "idle"}, {state: state}})
		if (err == nil) != complete {
			t.Errorf("a list with the state %s: got error %v", state, err)
		}
	}
}
