package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// shell runs commands the way main does.
type shell struct {
	t      *testing.T
	server string
}

// run gives what a command printed, its errors included, and its exit code.
func (s shell) run(in string, args ...string) (out string, code int) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	var stdout, stderr bytes.Buffer
	args = append(args, "--server", s.server)
	code = run(ctx, args, &cli.Stdio{In: strings.NewReader(in), Out: &stdout, Err: &stderr})
	return stdout.String() + stderr.String(), code
}

// ok expects success and these texts in the output.
func (s shell) ok(in, args string, wants ...string) string {
	s.t.Helper()
	out, code := s.run(in, strings.Fields(args)...)
	if code != 0 {
		s.t.Fatalf("%s: exit code %d:\n%s", args, code, out)
	}
	for _, want := range wants {
		if !strings.Contains(out, want) {
			s.t.Errorf("%s: no %q in:\n%s", args, want, out)
		}
	}
	return out
}

// await repeats a command until it prints all the texts. Every run must succeed.
func (s shell) await(args string, wants ...string) string {
	s.t.Helper()
	deadline := time.Now().Add(time.Minute)
	for tick := time.Tick(50 * time.Millisecond); ; <-tick {
		out := s.ok("", args)
		isMissing := func(want string) bool { return !strings.Contains(out, want) }
		if !slices.ContainsFunc(wants, isMissing) {
			return out
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("%s: not all of %q in:\n%s", args, wants, out)
		}
	}
}

// fails expects exit code 1 and these texts in the output.
func (s shell) fails(args string, wants ...string) {
	s.t.Helper()
	out, code := s.run("", strings.Fields(args)...)
	if code != 1 {
		s.t.Errorf("%s: exit code %d, not 1:\n%s", args, code, out)
	}
	for _, want := range wants {
		if !strings.Contains(out, want) {
			s.t.Errorf("%s: no %q in:\n%s", args, want, out)
		}
	}
}

// lines are the messages printed, without order between partitions.
func lines(out string) map[string]bool {
	set := map[string]bool{}
	for l := range strings.Lines(out) {
		if strings.Contains(l, "\t") {
			set[strings.TrimSpace(l)] = true
		}
	}
	return set
}

func TestCommandsOfAPersonsFirstHour(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 3, "").Nodes[0].URL()}
	s.ok("", "topic create orders --partitions 2", "topic orders: 2 partitions")
	s.ok("", "topic create orders --partitions 2")
	s.ok("", "topic list", "orders", "7d")
	s.ok("", "cluster wait")
	s.ok("", "topic get orders", "survives the loss of 1", "PARTITION")
	s.ok("ann:one\nbob:two\nann:three\n", "pub orders --key-separator :", "published 3 messages to orders")

	s.fails("sub orders/mail", "orders/mail", "tapedeck subscription create")
	first := s.ok("", "sub orders/mail --create")
	if got := lines(first); len(got) != 3 || !strings.Contains(first, "\tann\tone\n") {
		t.Errorf("sub printed:\n%s", first)
	}
	if again := s.ok("", "sub orders/mail"); again != "" {
		t.Errorf("what was acknowledged is printed again:\n%s", again)
	}
	s.ok("", "subscription get orders/mail", "orders/mail", "CURSOR")
	if replay := s.ok("", "sub orders/mail --seek earliest"); fmt.Sprint(lines(replay)) != fmt.Sprint(lines(first)) {
		t.Errorf("replay printed:\n%s\nnot:\n%s", replay, first)
	}
	if replay := s.ok("", "sub orders/mail --seek 1h --max 2"); len(lines(replay)) != 2 {
		t.Errorf("two messages of an hour:\n%s", replay)
	}
	if rest := s.ok("", "sub orders/mail"); len(lines(rest)) != 1 {
		t.Errorf("the rest:\n%s", rest)
	}
	s.ok("", "subscription seek orders/mail 0", "PARTITION")
	s.ok("", "subscription seek orders/mail latest --yes")
	s.ok("", "subscription create orders/audit --from latest")
	s.ok("", "subscription update orders/audit --ack-deadline 1m")
	s.ok("", "subscription list orders", "orders/audit", "orders/mail", "1m ")
	s.ok("", "subscription describe orders/audit", "lag")
	s.ok("", "subscription delete orders/audit", "deleted")
	s.ok("", "topic update orders --retention 1h --partitions 3")
	s.ok("", "topic get orders", "retention   1h\n")
	s.ok("", "cluster status --groups", "n1", "n3", "meta", "orders/2")
	s.fails("topic delete orders", "force")
	s.ok("", "topic delete orders --force", "deleted")
	s.fails("topic get orders", "tapedeck topic list")
}

func TestJSONIsForScripts(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1 --json", `"mapVersion"`)
	out := s.ok("one\n", "pub orders --key k --attribute a=b --json")
	if out != `{"partition":0,"offset":0}`+"\n" {
		t.Errorf("pub printed %s", out)
	}
	s.ok("\xff\xfe\n", "pub orders --partition 0 --compression zstd")
	out = s.ok("", "fetch orders --json --max 5")
	var got []cli.MessageLine
	for l := range strings.Lines(out) {
		var m cli.MessageLine
		if err := json.Unmarshal([]byte(l), &m); err != nil {
			t.Fatalf("%s: %v", l, err)
		}
		got = append(got, m)
	}
	if len(got) != 2 || *got[0].Key != "k" || *got[0].Payload != "one" || got[0].Attributes["a"] != "b" ||
		got[1].Payload != nil || string(got[1].PayloadBase64) != "\xff\xfe" || got[1].AppendTime.IsZero() {
		t.Errorf("fetch printed %s", out)
	}
	var topic struct {
		Name       string
		Partitions []struct{ LogStart, HighWatermark string }
	}
	if err := json.Unmarshal([]byte(s.ok("", "topic get orders --json")), &topic); err != nil {
		t.Fatal(err)
	}
	if topic.Partitions[0].LogStart != "0" || topic.Partitions[0].HighWatermark != "2" {
		t.Errorf("topic get: %+v", topic)
	}
	s.ok("", "sub orders/mail --create --json --max 1", `"offset":0`)
}

func TestFollowPrintsWhatComes(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 3, "").Nodes[2].URL()}
	s.ok("", "topic create orders")
	s.ok("", "subscription create orders/mail")
	done := make(chan string, 1)
	go func() {
		out, code := s.run("", "sub", "orders/mail", "--follow", "--max", "3")
		done <- fmt.Sprint(code, "\n", out)
	}()
	s.ok("one\n", "pub orders")
	s.ok("two\nthree\n", "pub orders")
	if out := <-done; out != "0\n0/0\t\tone\n0/1\t\ttwo\n0/2\t\tthree\n" {
		t.Errorf("sub --follow printed:\n%s", out)
	}
}

func TestErrorsSayWhatToDo(t *testing.T) {
	unused, err := ports.Reserve(1)
	if err != nil {
		t.Fatal(err)
	}
	nobody := shell{t, unused[0]}
	nobody.fails("topic list", "cannot reach a node at "+nobody.server, "tapedeck dev", "TAPEDECK_SERVER")
	nobody.fails("pub orders --timeout 1s", "tapedeck dev")
	(shell{t, "ftp://x"}).fails("topic list", "--server", "http://host:port")

	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.fails("topic create orders --replicas 3", "replicas")
	s.fails("topic create or+ders --replicas 1", "a-z 0-9")
	if out := s.ok("", "topic create orders"); !strings.Contains(out, "1 replica each") {
		t.Errorf("a dev cluster of one node has created %s", out)
	}
	s.fails("fetch orders --offset 9", "there is no message to read; the log ends at offset 0")
	s.fails("pub nothing", "tapedeck topic create")
	s.fails("subscription create orders", "TOPIC/NAME")
	s.fails("subscription create orders/mail --from yesterday", "10m")
	s.ok("", "subscription create orders/mail")
	s.fails("subscription seek orders/mail nowhere", "0:17,1:5")
	out, code := s.run("nokey\n", "pub", "orders", "--key-separator", ":")
	if code != 1 || !strings.Contains(out, "line 1") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
	if _, code := s.run("", "pub"); code != 2 {
		t.Errorf("exit code %d for a missing argument, not 2", code)
	}
}

// Whoever publishes without a majority learns more than that the time is over.
func TestPublishingWithoutAMajoritySaysWhatIsMissing(t *testing.T) {
	c := startTestCluster(t, 3, "")
	s := shell{t, c.Nodes[0].URL()}
	s.ok("", "topic create orders")
	c.Kill(c.Nodes[1])
	c.Kill(c.Nodes[2])
	out, code := s.run("lamp\n", "pub", "orders", "--timeout", "300ms")
	// Which of these it is depends on what the node has noticed by then.
	said := slices.ContainsFunc([]string{"NO_LEADER", "may have no quorum", "UNKNOWN_OUTCOME"},
		func(part string) bool { return strings.Contains(out, part) })
	if code != 1 || !said || !strings.Contains(out, "tapedeck cluster status") {
		t.Errorf("exit code %d: %s", code, out)
	}
}
