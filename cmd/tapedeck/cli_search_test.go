package main

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestSearch(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --partitions 3 --replicas 1")
	s.ok("ann:red lamp\nbob:blue lamp\n", "pub orders --key-separator : --attribute region=eu")
	between := time.Now().UTC().Format(time.RFC3339Nano)
	s.ok("ann:red chair\nanna:Lamp\n", "pub orders --key-separator : --attribute region=us,east")
	for args, want := range map[string]string{
		"lamp":                         "red lamp,blue lamp",
		"--key ann":                    "red lamp,red chair",
		"red --attribute region=eu":    "red lamp",
		"--attribute region=us,east":   "red chair,Lamp",
		"amp --attribute region":       "red lamp,blue lamp,Lamp",
		"--attribute other":            "",
		"--key ann --since " + between: "red chair",
		"--key ann --until " + between: "red lamp",
	} {
		out := s.ok("", "search orders "+args, " of ")
		wanted := strings.FieldsFunc(want, func(r rune) bool { return r == ',' })
		if len(lines(out)) != len(wanted) {
			t.Errorf("search %s: want %q, got\n%s", args, wanted, out)
		}
		for _, payload := range wanted {
			if !strings.Contains(out, "\t"+payload+"\n") {
				t.Errorf("search %s: no %q in\n%s", args, payload, out)
			}
		}
	}
	s.ok("", "search orders --max 1", "found 1 message in 1 of 4 messages", "raise --max")
	s.fails("search orders --partition 3", "no partition 3")
	s.fails("search orders --since soon", "--since")
	s.fails("search orders --since now --until 1h", "later than --until")
	s.fails("search orders --since 1h --until 2h", "later than --until") // no message lies between them
	s.fails("search orders --attribute a=1 --attribute a=2", "no other --attribute")

	s.ok("", "topic create one --replicas 1")
	s.ok("first\n", "pub one")
	s.ok("second\n", "pub one")
	s.ok("third\n", "pub one")
	out, code := s.run("", "search", "one", "third", "--max-scan", "10")
	next := regexp.MustCompile(`continue with (--since \S+)`).FindStringSubmatch(out)
	if code != 1 || next == nil {
		t.Fatalf("a search that its limit cut short: exit code %d:\n%s", code, out)
	}
	s.ok("", "search one third "+next[1], "\tthird\n", "2 of 2 messages")

	// The messages of one batch have the same time, so --since cannot continue inside it.
	s.ok("", "topic create batch --replicas 1")
	s.ok("a\nb\nc\n", "pub batch")
	if out := s.ok("", "search batch --max 1", "raise --max"); strings.Contains(out, "--since") {
		t.Errorf("suggests a search that stops at the same place:\n%s", out)
	}
}
