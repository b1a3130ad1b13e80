package main

import (
	"strings"
	"testing"
)

func TestUsageErrorsSuggestTheEquivalent(t *testing.T) {
	for args, want := range map[string]string{
		"publish t":                             `did you mean "pub"?`,
		"consume t":                             `did you mean "sub"?`,
		"pub t app.log":                         "or from --file FILE",
		"topic create t --replication-factor 3": `did you mean "--replicas"?`,
		"sub t/s --from-beginning":              `did you mean "--seek earliest"?`,
		// These have no equivalent in the selected command.
		"topic list --from-beginning": "unknown flag --from-beginning",
		"topic list publish":          "unexpected argument publish",
	} {
		if out, code := printed(t, strings.Fields(args)...); code != 2 || !strings.HasSuffix(out, want+"\n") {
			t.Errorf("%s: exit code %d, output %q; want 2 and the suffix %q", args, code, out, want)
		}
	}
}

func TestServerErrorsSuggestFlags(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("", "topic create dead --replicas 1")
	s.fails("subscription create t/s --max-attempts 1", "--dead-letter-topic")
	s.fails("subscription create t/s --dead-letter-topic dead", "--max-attempts")
	s.fails("subscription create t/s --key-ordered", "--mode shared")
	s.fails("sub t", "TOPIC/NAME --create")
}

func TestSeekNotesATimeOfDay(t *testing.T) {
	for target, want := range map[string]bool{
		"00:30": true, "9:15": true, "23:59": true, "0:17": false, "1:5": false, "1:17,2:17": false, "3:100": false,
	} {
		var out strings.Builder
		req, err := (&subscriptionSeekCmd{Target: target}).request(&stdio{nil, &out, &out}, nil)
		if err != nil || req.GetOffsets() == nil || strings.Contains(out.String(), "not a time") != want {
			t.Errorf("%s: request %v, error %v, note %q", target, req, err, out.String())
		}
	}
}
