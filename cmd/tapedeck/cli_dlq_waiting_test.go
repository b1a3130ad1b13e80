package main

import (
	"strings"
	"testing"
)

// withWaitingLetters returns a shell in which the topic dead has dead letters of orders/mail.
func withWaitingLetters(t *testing.T, count int) shell {
	t.Helper()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create dead --replicas 1")
	s.ok("", "topic create orders --replicas 1")
	s.ok("", "subscription create orders/mail --max-attempts 1 --dead-letter-topic dead")
	s.ok(strings.Repeat("x\n", count), "pub dead --attribute tapedeck.dead-letter.topic=orders")
	return s
}

func TestNoCommandSilentlyEndsTheCountOfWaitingLetters(t *testing.T) {
	t.Parallel()
	s := withWaitingLetters(t, 2)
	s.ok("", "sub dead/look --create --max 2")
	s.ok("", "subscription get orders/mail", "waiting letters    at most 2")

	const warning = "dead has 2 waiting dead letters, but is no subscription's dead-letter topic"
	s.ok("", "topic create other --replicas 1")
	s.ok("", "subscription update orders/mail --dead-letter-topic other", warning)
	s.ok("", "dlq list dead", warning)
	s.ok("", "subscription update orders/mail --dead-letter-topic dead")
	s.ok("", "subscription update orders/mail --max-attempts 0", warning)
	for _, deletion := range []string{"subscription delete orders/second", "topic delete orders --force"} {
		s.ok("", "subscription create orders/second --max-attempts 1 --dead-letter-topic dead")
		s.ok("", deletion, warning)
	}
}

func TestALimitedListSaysSoAndPrefersWaitingLetters(t *testing.T) {
	t.Parallel()
	s := withWaitingLetters(t, 300)
	s.ok("", "dlq list dead --max 3", "only 3 of 300 waiting letters")
	s.ok("", "dlq dismiss dead --all")
	s.ok("new\n", "pub dead --attribute tapedeck.dead-letter.topic=orders")
	list := s.ok("", "dlq list dead --max 3", "limited to 3 letters")
	if strings.Count(list, " dismissed ") != 2 || strings.Count(list, " waiting ") != 1 {
		t.Errorf("the list is:\n%s", list)
	}
	if list = s.ok("", "dlq list dead --max 301"); strings.Contains(list, "--max") {
		t.Errorf("a complete list ends with:\n%s", list[len(list)-200:])
	}
}
