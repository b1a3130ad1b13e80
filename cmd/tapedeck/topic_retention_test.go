package main

import (
	"strings"
	"testing"
	"time"
)

func TestALowerLimitDeletesNoBacklog(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	for _, topic := range []string{"read", "forced", "applied"} {
		s.ok("", "topic create "+topic+" --replicas 1")
		s.ok("", "subscription create "+topic+"/a --mode shared")
		s.ok("1\n2\n", "pub "+topic)
	}
	// A refused update changes nothing, and this one is always refused: for the partitions until the messages are old.
	s.ok("", "subscription create applied/ordered")
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		out, _ := s.run("", strings.Fields("topic update applied --retention 1s --partitions 2")...)
		if strings.Contains(out, "unacknowledged messages") {
			break
		} else if time.Now().After(end) {
			t.Fatal(out)
		}
	}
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
