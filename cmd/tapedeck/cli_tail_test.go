package main

import (
	"strings"
	"testing"
)

func TestTailPrintsFromEachKindOfStart(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("a\nb\n", "pub t")
	s.ok("c\n", "pub t --attribute region=eu")
	for args, want := range map[string]string{
		"--from earliest --max 2": "a\nb\n",
		"--from 0/1 --max 2":      "b\nc\n",
		"--from earliest --filter has(attributes.region) --max 1": "c\n",
		"--from earliest --stop-at-end":                           "a\nb\nc\n",
		"--last 2 --stop-at-end":                                  "b\nc\n",
		"--last 1 --filter !has(attributes.region) --max 1":       "b\n",
	} {
		if got := s.ok("", "tail t --format payload "+args); got != want {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
	s.ok("", "tail t --stop-at-end", "add --last N")
	s.ok("", "tail t --from 1h --max 1", "0/0")
	s.fails("tail t --from yesteryear", "invalid --from")
	s.fails("tail t --from 0/9", "offset 9 is beyond the end")
	s.fails("tail t --from 0/9 --stop-at-end", "offset 9 is beyond the end")
	invalid := map[string]string{"1 --from earliest": "either --last or --from", "10001": "maximum of 10000"}
	for args, want := range invalid {
		out, code := s.run("", strings.Fields("tail t --last "+args)...)
		if code != 2 || !strings.Contains(out, want) {
			t.Errorf("--last %s: exit code %d:\n%s", args, code, out)
		}
	}
	s.fails("tail t --from 3/0", "partition 3")
	s.fails("tail t --filter attributes.", "filter")
	s.fails("tail missing", "does not exist")
}

func TestATailThatStopsAtTheEndFailsIfItMissesMessages(t *testing.T) {
	n := startDeletingNode(t)
	n.ok("", "topic create t --replicas 1 --partitions 2")
	n.ok("a\nb\nc\n", "pub t --partition 0")
	n.deleteRecords("t", 2)
	n.fails("tail t --from 0/1 --stop-at-end", "0/2\t\tc\n", "the answer is incomplete")
	n.ok("", "tail t --from 1/0 --stop-at-end", "0/2\t\tc\n")
	n.ok("", "tail t --from earliest --stop-at-end", "0/2\t\tc\n")
}
