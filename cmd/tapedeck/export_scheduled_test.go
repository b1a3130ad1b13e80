package main

import (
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
