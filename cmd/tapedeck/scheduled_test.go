package main

import (
	"strings"
	"testing"
)

func TestScheduledMessages(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("", "scheduled list t", "ID  DUE")
	words := strings.Fields(s.ok("next year\n", "pub t --delay 365d --key k", "scheduled 1 message in t with the ID"))
	id := words[len(words)-1]
	s.ok("second\n", "pub t --delay 300ms --partition 0 --json", `{"id":"`)
	s.ok("first\nfirst too\n", "pub t --at 2020-01-01", "scheduled 2 messages in t")
	if out := s.ok("", "sub t/s --follow --max 3", "first\n", "first too\n", "second\n"); strings.Contains(out, "year") {
		t.Fatalf("a message came early:\n%s", out)
	}
	s.ok("", "scheduled list t", id, "k    next year")
	s.ok("", "scheduled cancel t "+id, "canceled 1 message")
	s.fails("scheduled cancel t "+id, "not pending", id)
	s.ok("", "scheduled list t --json", `"pending":"0"`)
	if out := s.ok("", "topic list"); strings.Contains(out, "scheduled") {
		t.Fatalf("the staging topic is listed:\n%s", out)
	}

	s.fails("scheduled cancel t 17", `"17" is not the ID`)
	s.fails("scheduled list missing", "does not exist")
	s.fails("pub t --at 10m", "use --delay")
	s.fails("pub t --at soon", "not a time")
	s.fails("pub t --delay 367d", "within 366d")
	s.fails("pub t --delay 1s --compression s2", "--compression")
	s.ok("", "scheduled cancel t --lost", "canceled 0 messages")
	for _, line := range []string{"pub t --delay=-1s", "pub t --delay 1s --at now", "dlq redrive t --only-failed --to t",
		"scheduled cancel t", "scheduled cancel t 2-0-0 --lost"} {
		if out, code := s.run("", strings.Fields(line)...); code != 2 {
			t.Errorf("%s: exit code %d, not 2:\n%s", line, code, out)
		}
	}
}

func TestRedriveRepeatsNothingAndCanTargetTheFailedSubscription(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("", "topic create dead --replicas 1")
	s.ok("", "subscription create t/s")
	s.ok("", "subscription create t/failed --max-attempts 1 --dead-letter-topic dead")
	s.ok("a\nb\nc\n", "pub dead --attribute tapedeck.dead-letter.topic=t "+
		"--attribute tapedeck.dead-letter.subscription=t/failed")
	s.ok("", "dlq redrive dead 0/1 --only-failed", "sent 1 message back")
	s.matches("dlq list dead", `(?s)waiting.*redriven.*waiting`)
	s.ok("", "dlq redrive dead --only-failed --max 1", "sent 1 message back")
	s.ok("", "dlq redrive dead --to t", "sent 1 message back")
	s.matches("sub t/failed --max 3 --format payload", "^b\na\nc\n$")
	s.matches("sub t/s --max 1 --format payload", "^c\n$")

	// Earlier releases kept their progress in a subscription.
	s.ok("d\ne\n", "pub dead --attribute tapedeck.dead-letter.topic=t")
	s.ok("", "sub dead/redrive --create --max 4")
	s.ok("", "dlq redrive dead --to t", "sent 1 message back")
	s.matches("sub t/s --max 1 --format payload", "^e\n$")
}
