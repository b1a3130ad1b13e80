package main

import (
	"strings"
	"testing"
)

func TestDeletingAGroupsOffsetsForOneTopic(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	for _, topic := range []string{"old", "new"} {
		s.ok("", "topic create "+topic+" --replicas 1 --partitions 2")
		s.ok("", "group reset mail "+topic+" earliest --create")
	}
	s.fails("group delete-offsets mial old", `did you mean "mail"`)
	s.ok("", "group delete-offsets mail old", "deleted 2 offsets")
	if out := s.ok("", "group get mail", "new/1"); strings.Contains(out, "old/") {
		t.Errorf("the offsets remain:\n%s", out)
	}
	s.fails("group delete-offsets mail old", "has no offsets for topic old")
}
