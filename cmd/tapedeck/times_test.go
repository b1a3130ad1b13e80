package main

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no zone files
)

// The zone is read once per process, so each command runs as a process of its own.
func TestCommandsExplainTheTimesThatTheyRead(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	notes := func(zone, line, when string) string {
		t.Helper()
		args := append(strings.Fields(line), when, "--server", s.server)
		cmd, stderr := command(t, strings.NewReader("m\n"), args...)
		cmd.Env = append(cmd.Env, "TZ="+zone)
		if err := cmd.Run(); err != nil {
			t.Fatalf("TZ=%s %s %s: %v: %s", zone, line, when, err, stderr)
		}
		return stderr.String()
	}
	for _, line := range []string{"pub t --at", "subscription seek t/s", "sub t/s --seek", "search t --since",
		"search t --until", "subscription create t/new --from"} {
		for _, c := range []struct{ zone, when, want string }{
			{"Europe/Berlin", "2020-01-01 10:00", "time: 2020-01-01 10:00:00 +01:00 (2020-01-01 09:00:00 UTC)"},
			{"Europe/Berlni", "2020-01-01 10:00", `warning: TZ="Europe/Berlni" is not a known time zone`},
			{"Europe/Berlin", "2020-03-29 02:30", "warning: 2020-03-29 02:30:00 does not exist"},
		} {
			if got := notes(c.zone, line, c.when); !strings.Contains(got, c.want) {
				t.Errorf("TZ=%s %s %s: no %q in:\n%s", c.zone, line, c.when, c.want, got)
			}
			if strings.Contains(line, "create") {
				s.ok("", "subscription delete t/new")
			}
		}
	}

	if got := notes("UTC", "pub t --at", "2020-01-01"); !strings.Contains(got, "warning: that time is in the past") {
		t.Errorf("no warning about the past in:\n%s", got)
	}
	nextWeek := time.Now().UTC().AddDate(0, 0, 7)
	for _, c := range []struct{ zone, line, when string }{
		{"UTC", "pub t --at", "now"},
		{"", "pub t --at", nextWeek.Format(time.DateOnly)},
		{":Asia/Tokyo", "pub t --at", nextWeek.Format(time.DateOnly)},
		{"Europe/Berlni", "pub t --at", nextWeek.Format(time.RFC3339)},
		{"Europe/Berlni", "search t --since", "1h"},
		{"Europe/Berlin", "search t --since", "2020-03-29 02:30Z"},
	} {
		if got := notes(c.zone, c.line, c.when); strings.Contains(got, "warning") {
			t.Errorf("TZ=%s %s %s warns:\n%s", c.zone, c.line, c.when, got)
		}
	}
}

func TestCommandsTakeEventTimes(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("", "topic create events --partitions 1 --replicas 1")
	caller{t, "http://" + strings.TrimPrefix(s.server, "http://")}.call("/v1/topics/events/publish", `{"messages": [
		{"payload": "YQ==", "eventTime": "2020-01-01T00:00:00Z"}, {"payload": "Yg==", "eventTime": "2020-01-05T00:00:00Z"},
		{"payload": "Yw==", "eventTime": "2020-01-02T00:00:00Z"}, {"payload": "ZA=="}]}`)
	const at = " 2020-01-03T00:00:00Z"
	for _, c := range []struct{ line, want string }{
		{"subscription create events/s --event-time --from" + at, "begins at event time"},
		{"subscription get events/s --json", `"2020-01-03T00:00:00Z"`},
		{"sub events/s", "0/1\t\tb\n0/2\t\tc\n0/3\t\td\n"},
		{"subscription seek events/s --event-time --dry-run" + at, "cursor 4 -> 1"},
		{"sub events/s --event-time --seek 2020-01-06T00:00:00Z", "cursor 4 -> 3"},
		{"search events --event-time --since" + at, "0/1\t\tb\n0/3\t\td\ntime:"},
		{"search events --event-time --until" + at, "0/0\t\ta\n0/2\t\tc\ntime:"},
	} {
		if got := s.ok("", c.line); !strings.Contains(got, c.want) {
			t.Errorf("%s printed %q, want %q", c.line, got, c.want)
		}
	}
}
