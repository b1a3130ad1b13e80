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
