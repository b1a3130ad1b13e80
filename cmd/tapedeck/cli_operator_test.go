package main

import (
	"regexp"
	"strings"
	"testing"
)

// matches requires success and output that matches a pattern.
func (s shell) matches(args, pattern string) {
	s.t.Helper()
	if out, code := s.run("", strings.Fields(args)...); code != 0 || !regexp.MustCompile(pattern).MatchString(out) {
		s.t.Errorf("%s: exit code %d; want 0 and %s in:\n%s", args, code, pattern, out)
	}
}

func TestCommandsAnswerAnOperator(t *testing.T) {
	t.Parallel()
	server := startTestCluster(t, 1, "").Nodes[0].URL()
	s := shell{t, server}
	s.ok("", "topic create logs --replicas 1")
	s.ok("", "subscription create logs/s")
	s.ok("a\nb\nc\n", "pub logs")
	for name, test := range map[string]func(shell){
		"seek": testSeekCounts, "positions": testPositions, "flags": testErrorsNameFlags, "list": testListShowsLag,
		"words": func(s shell) { s.matches("topic get logs", `\nretention +7d\nreplicas +1\n`) },
	} {
		t.Run(name, func(t *testing.T) { test(shell{t, server}) })
	}
}

func testSeekCounts(s shell) {
	s.ok("", "subscription create logs/seek")
	s.ok("", "subscription snapshot create logs/seek start")
	for _, target := range []string{"2100-01-01", "latest", "3", "0:3"} {
		s.matches("subscription seek logs/seek --dry-run "+target, `(?s)\n0 +3\n.*would skip 3 messages and replay 0`)
	}
	s.fails("subscription seek logs/seek --dry-run 4", "offset 4 of partition 0")
	s.fails("subscription seek logs/seek --dry-run latest --partitions 1", "no partition 1")
	s.fails("subscription seek logs/seek --dry-run --snapshot typo", `no snapshot "typo"`)
	s.matches("subscription seek logs/seek 2100-01-01 --yes",
		`^PARTITION  CURSOR\n0 +3\n(?s:.*)skipped 3 messages and replayed 0`)
	for _, target := range []string{"earliest", "1h", "--snapshot start"} {
		s.matches("subscription seek logs/seek --dry-run "+target, `would skip 0 messages and replay 3`)
	}
	s.matches("subscription seek logs/seek 2 --json", `^\{"generation".*\n.*\nskipped 0 messages and replayed 1\n$`)
}

func testPositions(s shell) {
	s.ok("", "subscription create logs/positions")
	s.ok("", "topic create dead --replicas 1")
	const letter = "pub dead --attribute tapedeck.dead-letter.topic=logs;tapedeck.dead-letter.partition=0;" +
		"tapedeck.dead-letter.offset="
	s.ok("x\ny\n", letter+"7")
	s.ok("z\n", letter+"8")
	for _, at := range []string{"0/2", "0:2", "0@2", "TOPIC/0@2"} {
		inLogs, inDead := strings.Replace(at, "TOPIC", "logs", 1), strings.Replace(at, "TOPIC", "dead", 1)
		s.matches("subscription seek logs/positions --yes "+inLogs, `\n0 +2\n`)
		s.matches("fetch logs --offset "+inLogs, "^0/2\t\tc\n$")
		s.matches("dlq show dead "+inDead, `payload +z`)
	}
	s.matches("fetch logs/0@2", "^0/2\t\tc\n$")
	s.matches("dlq show dead logs/0@8", `payload +z`)
	s.matches("dlq show dead/0@2", `payload +z`)
	s.fails("dlq show logs/0@2", "not a dead letter")
	s.fails("dlq show dead", "dead/0@17")
	s.ok("", "topic create again --replicas 1")
	s.matches("dlq redrive dead --to again 0:0,0:1 logs/0@8", "sent 3 messages")
	s.fails("dlq show dead logs/0@7", "0/0 0/1")
	s.fails("dlq show dead logs/0@9", "no dead letter")
	s.fails("subscription seek logs/positions dead/0@1", `topic "dead"`)
	s.fails("fetch logs --offset dead/0@1", `topic "dead"`)
	s.fails("fetch logs --partition 0 --offset 1/1", "--partition")
}

func testErrorsNameFlags(s shell) {
	s.fails("topic create logs --replicas 1 --retention 1d --partitions 2",
		"--partitions is 1, not 2, --retention is 7d, not 1d")
	s.fails("topic create logs --replicas 1 --retention forever", "--retention is 7d, not forever")
	s.fails(`subscription create logs/s --ack-deadline 2m --filter attributes.min_backoff=="1h0m0s"`,
		"--ack-deadline is 30s, not 2m", `attributes.min_backoff==\"1h0m0s\"`)
	s.fails("subscription create logs/new --min-backoff 5m --max-backoff 2m",
		"tapedeck: --min-backoff 5m exceeds the --max-backoff of 2m")
	s.fails("subscription create logs/new --key-ordered", "--key-ordered requires shared mode", "add --mode shared")
	s.fails("subscription create logs/", "name is empty")
	s.fails("topic create new --replicas 1 --partitions 99999", "tapedeck: --partitions 99999 exceeds")
	s.fails("topic create new --replicas 1 --max-message-bytes 1GiB", "1.0 GiB is outside the range 1.0 KiB to 10.0 MiB")
	s.fails("topic create logs --replicas 1 --max-message-bytes 2MiB --partitions 2048",
		"--partitions is 1, not 2048", "--max-message-bytes is 1.0 MiB, not 2.0 MiB")
	s.fails("topic create new --replicas 3", "tapedeck: the topic would have 3 replicas")
	s.fails("subscription create logs/new --from 0/1", "tapedeck subscription seek logs/new 0/1")
}

func testListShowsLag(s shell) {
	s.matches("subscription list logs",
		`(?m)^SUBSCRIPTION .* FILTER +LAG +BACKLOG +STATE +DIAGNOSIS\n(?s:.*)^logs/s .* 3 +3 +idle +no-consumer`)
	s.matches("subscription list logs --json", `"backlog":\{"count":"3"`)
	s.matches("subscription get logs/s", `(?m)^backlog +3\ndead-lettered +0\ndiscarded +0\nlost to retention +0$`)
}

func TestOutputFlagsOfOtherToolsSuggestJSON(t *testing.T) {
	s := shell{t, "127.0.0.1:1"} // never contacted
	for _, flags := range []string{"-o json", "-ojson", "--output=json", "--format json"} {
		out, code := s.run("", strings.Fields("topic list "+flags)...)
		if code != 2 || !strings.HasSuffix(out, `, did you mean "--json"?`+"\n") || strings.Contains(out, `"-h"`) {
			t.Errorf("%s: exit code %d: %s", flags, code, out)
		}
	}
	if out, _ := s.run("", "topic", "list", "-x"); strings.Contains(out, "did you mean") {
		t.Errorf("a single letter resembles no other: %s", out)
	}
}
