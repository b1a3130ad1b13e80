package main

import (
	"strings"
	"testing"
	"time"
)

// awaitSecondOldBacklog waits until the backlog of a topic's ordered subscription is a second old.
func (s shell) awaitSecondOldBacklog(topic string) {
	s.t.Helper()
	// A refused update changes nothing, and this one is always refused: for the partitions until the messages are old.
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		out, _ := s.run("", "topic", "update", topic, "--retention", "1s", "--partitions", "2")
		if strings.Contains(out, "unacknowledged messages") {
			return
		} else if time.Now().After(end) {
			s.t.Fatal(out)
		}
	}
}

func TestALowerLimitDeletesNoBacklog(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	for _, topic := range []string{"read", "forced", "applied"} {
		s.ok("", "topic create "+topic+" --replicas 1")
		s.ok("", "subscription create "+topic+"/a --mode shared")
		s.ok("1\n2\n", "pub "+topic)
	}
	s.ok("", "subscription create applied/ordered")
	s.awaitSecondOldBacklog("applied")
	s.ok("", "subscription delete applied/ordered")

	s.ok("", "topic update read --retention 1h --retention-bytes 1GiB")
	s.fails("topic update read --retention 1s", "subscription read/a", "topic update read --retention 1s --force")
	s.fails("topic update read --retention-bytes 1", "subscription read/a", "--retention-bytes 1 --force")
	s.ok("", "sub read/a --max 2")
	s.ok("", "group reset billing read 1 --create")
	s.fails("topic update read --retention 1s", `consumer group "billing"`)
	s.ok("", "group reset billing read latest --yes")
	s.ok("", "topic update read --retention 1s --retention-bytes 1")

	s.ok("", "topic update forced --retention 1s --force")
	s.ok("", "apply --yes -f "+configFile(t, "topics: [{name: applied, replicas: 1, partitions: 2, retention: 1s}]"))
	s.ok("", "topic create applied --replicas 1 --partitions 2 --retention 1s")
}

func TestALowerLimitDeletesNoWaitingLetter(t *testing.T) {
	t.Parallel()
	s := withWaitingLetters(t, 2)
	const shrink = "topic update dead --retention-bytes 1"
	s.fails(shrink, "waiting dead letters", "Redrive or dismiss", shrink+" --force")
	s.ok("", "topic update dead --retention 1h --partitions 2")
	s.ok("", "subscription update orders/mail --max-attempts 0")
	s.ok("", "dlq dismiss dead 0/0")
	s.ok("later\n", "pub orders")
	s.awaitSecondOldBacklog("orders")
	s.fails("topic update dead --retention 1s", "waiting dead letters that the new retention would delete")
	s.ok("", "dlq dismiss dead --all")
	s.ok("", shrink+" --retention 1s")
}
