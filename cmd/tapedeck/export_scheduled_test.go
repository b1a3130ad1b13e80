package main

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestStatusAndExportIncludeScheduledMessages(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startTestCluster(t, 1, dir)
	s := shell{t, c.Nodes[0].URL()}
	s.ok("", "topic create t --replicas 1")
	s.ok("now\n", "pub t")
	words := strings.Fields(s.ok("canceled\n", "pub t --delay 1h"))
	s.ok("", "scheduled cancel t "+words[len(words)-1])
	s.ok("later\n", "pub t --delay 1h --key k")
	s.matches("topic get t", `\nscheduled +n1 +n1 +0 +2 +\d+ B +ok\n`)
	if err := c.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}

	out, report := export(t, 0, dir+"/n1")
	if strings.Contains(out, "later") || !strings.Contains(report, "1 scheduled message not exported") {
		t.Error(out, report)
	}
	out, report = export(t, 0, dir+"/n1", "--scheduled")
	complete := strings.Contains(out, `"dueTime":"`) && strings.Contains(out, `"key":"k","payload":"later"`)
	if !complete || strings.Count(out, "\n") != 1 || strings.Contains(out, "offset") {
		t.Error(out, report)
	}
}

func TestExportFailsDuringARelease(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startTestCluster(t, 3, dir)
	s := shell{t, c.Nodes[0].URL()}
	s.ok("", "topic create t --replicas 1 --partitions 3")
	s.ok("", "cluster wait")
	// Scheduled messages are on the node of partition 0. A release to partition 1 cannot end without its node.
	leaders := regexp.MustCompile(`"leader":"n(\d)"`).FindAllStringSubmatch(s.ok("", "topic get t --json"), 2)
	s.server = c.Nodes[leaders[0][1][0]-'1'].URL()
	s.ok("first\n", "pub t --delay 1h")
	c.Kill(c.Nodes[leaders[1][1][0]-'1'])
	s.ok("stuck\n", "pub t --delay 1ms --partition 1")
	deadline, poll := time.Now().Add(time.Minute), time.Tick(50*time.Millisecond)
	for strings.Contains(s.ok("", "scheduled list t"), "stuck") {
		if (<-poll).After(deadline) {
			t.Fatal("the release did not start")
		}
	}
	if err := c.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	for _, mode := range []string{"--scheduled=false", "--scheduled"} {
		_, report := export(t, 1, dir+"/n1", mode, "--data", dir+"/n2", "--data", dir+"/n3")
		expectText(t, report, "were being released")
	}
}
