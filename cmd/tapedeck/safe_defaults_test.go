package main

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// numbered returns the lines from..to, each with its number in place of %[1]d.
func numbered(format string, from, to int) string {
	var text strings.Builder
	for i := from; i <= to; i++ {
		fmt.Fprintf(&text, format+"\n", i)
	}
	return text.String()
}

func inputFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "input")
	noError(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}

func TestASeekSkipsNothingWithoutConsent(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok(numbered("%d", 1, 50), "pub t")
	for _, target := range []string{"now", "latest", "20"} {
		s.ok("", "subscription create t/"+target)
		s.ok("", "sub t/"+target+" --max 5")
		s.matches("sub t/"+target+" --max 1 --format payload --seek "+target, `^6\n(?s).*unread messages before the target`)
	}
	s.matches("sub t/20 --max 1 --format payload --seek 2", `^3\n`)
	s.matches("sub t/new --create --max 1 --format payload --seek 49", `^50\n`)

	s.ok("", "subscription create t/s")
	s.ok("", "subscription snapshot create t/s start")
	s.fails("subscription seek t/s latest", "would skip 50 messages", "--yes")
	s.ok("", "subscription seek t/s latest --yes", "skipped 50 messages")
	s.ok("", "subscription snapshot create t/s end")
	s.ok("", "subscription seek t/s --snapshot start", "replayed 50")
	s.fails("subscription seek t/s --snapshot end", "would skip 50 messages")

	s.ok("", "group reset g t 10 --create")
	s.fails("group reset g t latest", "would skip 40 messages", "--yes")
	s.ok("", "group reset g t latest --yes", "skipped 40 messages")
}

func TestSubAcksOnlyWhatHasLeftThePipe(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok(numbered("%d", 1, 200), "pub t")
	// subInto returns sub's exit code. The reader closes the pipe once it has taken some lines, and another is there.
	subInto := func(ref string, lines int) int {
		r, w, err := os.Pipe()
		noError(t, err)
		defer func() { _ = w.Close() }()
		go func() {
			defer func() { _ = r.Close() }()
			for in := bufio.NewScanner(r); lines > 0 && in.Scan(); {
				lines--
			}
			awaitInput(r)
		}()
		return run(t.Context(), []string{"sub", ref, "--server", s.server}, &cli.Stdio{Out: w, Err: io.Discard})
	}
	for name, flags := range map[string]string{"ordered": "", "shared": " --mode shared"} {
		for _, lines := range []int{0, 3} {
			ref := fmt.Sprintf("t/%s%d", name, lines)
			s.ok("", "subscription create "+ref+flags)
			if code := subInto(ref, lines); code == 0 {
				t.Errorf("%s: exit code 0", ref)
			}
			s.matches("sub "+ref+" --format payload", "^"+numbered("%d", lines+1, 200)+"$")
		}
	}
}

// awaitInput returns when a pipe can be read, and reads nothing.
func awaitInput(pipe *os.File) {
	raw, _ := pipe.SyscallConn() // it fails only for a nil file
	_ = raw.Control(func(fd uintptr) {
		for events := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}; events[0].Revents == 0; {
			_, _ = unix.Poll(events, -1) // a signal interrupts it
		}
	})
}

func TestAFailedPubNamesTheLineToResumeFrom(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("", "topic create small --partitions 4 --replicas 1 --max-message-bytes 1024")
	tooLarge := strings.Repeat("x", 2000) + "\n"
	for i, flags := range []string{"", " --delay 1h"} {
		out, code := s.run("a\n\n\n"+tooLarge+"b\n", strings.Fields("pub small"+flags)...)
		// Scheduled messages fail together with the others of their request.
		want := regexp.MustCompile(`resume from line ` + []string{"4", "[1-4]"}[i] + `\b`)
		if code != 1 || !want.MatchString(out) {
			t.Errorf("exit code %d:\n%s", code, out)
		}
	}
}

func TestAnImportKeepsChosenPartitionsAndTakesOneTopic(t *testing.T) {
	n := startDeletingNode(t)
	n.ok("", "topic create orders --partitions 4 --replicas 1")
	n.ok("", "topic create prices --partitions 4 --replicas 1")
	n.ok(numbered("hashed%d:v", 1, 12), "pub orders --key-separator :")
	n.ok(numbered("chosen%d:v", 1, 12), "pub orders --key-separator : --partition 3")
	n.ok("keyless\n", "pub orders --partition 2")
	n.ok("a:1\n", "pub prices --key-separator :")
	noError(t, n.cluster.Stop("n1"))
	all, _ := export(t, 0, n.dir)
	orders, _ := export(t, 0, n.dir, "--topic", "orders")
	noError(t, n.cluster.Restart("n1"))

	// placement lists a topic's keys with their partitions.
	placement := func(topic, prefix string) map[string]bool {
		out := n.ok("", "tail "+topic+" --from earliest --stop-at-end")
		found := map[string]bool{}
		for _, m := range regexp.MustCompile(`(?m)^(\d+)/\d+\t(`+prefix+`.*)$`).FindAllStringSubmatch(out, -1) {
			found[m[1]+" "+m[2]] = true
		}
		return found
	}
	for _, topic := range []string{"copy --partitions 4", "wide --partitions 7", "fresh --partitions 7", "narrow"} {
		n.ok("", "topic create "+topic+" --replicas 1")
	}
	file := inputFile(t, orders)
	n.ok("", "pub copy --format jsonl --file "+file, "published 25 messages")
	n.ok(orders, "pub wide --format jsonl")
	n.ok(numbered("hashed%d:v", 1, 12), "pub fresh --key-separator :")
	for _, pair := range [][2]map[string]bool{
		{placement("copy", ""), placement("orders", "")},
		{placement("wide", "chosen"), placement("orders", "chosen")},
		{placement("wide", "hashed"), placement("fresh", "")},
	} {
		if len(pair[0]) < 12 || !maps.Equal(pair[0], pair[1]) {
			t.Errorf("got %v, want %v", pair[0], pair[1])
		}
	}

	n.fails("pub narrow --format jsonl --file "+file, "0 messages published", "belongs in partition 3", "--partition")
	n.fails("pub wide --format jsonl --file "+inputFile(t, all), "0 messages published", `"orders" and "prices"`)
	if out, code := n.run(all, "pub", "prices", "--format", "jsonl"); code != 1 || !strings.Contains(out, "0 messages") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
	n.ok(`{"partition":6,"key":"k","payload":"by hand","appendTime":"2026-12-24 10:00"}`,
		"pub wide --format jsonl --json", `"partition":6`)
	for _, line := range []string{`{"payload":"a","payload":"b"}`, `{"payload":"\ud800"}`} {
		n.fails("pub wide --format jsonl --file "+inputFile(t, line), "line 1: a name is repeated, or")
	}
}

func TestAPlainRedriveReachesOnlyTheFailedSubscription(t *testing.T) {
	t.Parallel()
	s, pub := withLetters(t)
	s.ok("", "subscription create orders/charge")
	s.ok("cli\nhttp\nall\nnone\n", pub)
	s.ok("", "dlq redrive dead 0/0")
	resp, err := http.Post(s.server+"/v1/topics/dead/redrive", "application/json", strings.NewReader(`{"offset":1}`))
	noError(t, err)
	noError(t, resp.Body.Close())
	s.ok("", "dlq redrive dead 0/2 --to orders")
	s.matches("sub orders/mail --format payload", "^cli\nhttp\nall\n$")
	s.matches("sub orders/charge --format payload", "^all\n$")
	s.matches("tail orders --from earliest --stop-at-end --format payload", "^all\n")
	s.fails("dlq redrive dead --only-failed=false", "--to")

	s.ok("", "dlq dismiss dead 0/3")
	s.matches("dlq list dead", `(?s)(redriven.*){3}dismissed`)
}

func TestAFormerDeadLetterTopicKeepsItsWaitingLetters(t *testing.T) {
	t.Parallel()
	s, pub := withLetters(t)
	s.ok(strings.Repeat("x", 2000)+"\n", pub)
	// A program that sets no option skips the letter, which is too large.
	resp, err := http.Post(s.server+"/v1/topics/dead/redrive", "application/json", strings.NewReader(`{}`))
	noError(t, err)
	noError(t, resp.Body.Close())
	s.ok("", "dlq list dead", "waiting")
	s.ok("", "subscription update orders/mail --max-attempts 0")
	s.fails("topic delete dead", "has waiting dead letters (1)", "--force")
	s.ok("", "dlq dismiss dead --all")
	s.ok("", "topic delete dead")
}
