package main

import (
	"bytes"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/internal/release"
)

// printed is what a command line without a server prints, and its exit code.
func printed(t *testing.T, args ...string) (string, int) {
	t.Helper()
	var out bytes.Buffer
	code := run(t.Context(), args, &cli.Stdio{In: strings.NewReader(""), Out: &out, Err: &out})
	return out.String(), code
}

func TestWhatPeopleTryFirst(t *testing.T) {
	for args, want := range map[string]string{
		"":               "tapedeck topic create orders",
		"help":           "Publish and read:",
		"help pub":       "Usage: tapedeck pub <topic>",
		"help topic get": "Usage: tapedeck topic get <name>",
		"version":        "tapedeck ",
		"--version":      "tapedeck ",
		"pub --help":     "--key-separator",
	} {
		if out, code := printed(t, strings.Fields(args)...); code != 0 || !strings.Contains(out, want) {
			t.Errorf("tapedeck %s: exit code %d, no %q in:\n%s", args, code, want, out)
		}
	}
	// Each command that the first steps name is one.
	for line := range strings.Lines(firstSteps) {
		_, command, ok := strings.Cut(line, "tapedeck ")
		if command, _, _ = strings.Cut(command, "  "); !ok {
			continue
		}
		if _, err := parsed(t, strings.Fields(command)...); err != nil && !strings.HasPrefix(command, "help") {
			t.Errorf("%q: %v", command, err)
		}
	}
}

func TestVersion(t *testing.T) {
	info := &debug.BuildInfo{GoVersion: "go1.9", Settings: []debug.BuildSetting{
		{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: "true"}}}
	const name = "tapedeck " + release.Number
	if got := release.Describe("tapedeck", info); got != name+" commit 0123456789ab with changes go1.9" {
		t.Errorf("%q", got)
	}
	info.Main.Version, info.Settings = "v1.2.3", nil
	if got := release.Describe("tapedeck", info); got != name+" go1.9" {
		t.Errorf("%q", got)
	}
	if got := release.Describe("tapedeck", nil); got != name {
		t.Errorf("without build information: %q", got)
	}
	// Programs, such as tools/chaos, read the cluster version from this line.
	out, _ := printed(t, "version")
	if !regexp.MustCompile(`^` + name + ` .*go\S+ \(supports cluster version \d+\)\n$`).MatchString(out) {
		t.Errorf("tapedeck version printed %q", out)
	}
}

func TestValuesThatMeanNothingAreRefused(t *testing.T) {
	for args, want := range map[string]string{
		"fetch orders --offset -1":                     "--offset: -1 is below the minimum of 0",
		"fetch orders --offset=-1":                     "--offset: -1 is below the minimum of 0",
		"sub orders/mail --max -1":                     "--max: -1 is below the minimum of 0",
		"topic create o --partitions -1":               "--partitions: -1 is below the minimum of 1",
		"topic create o --retention -5m":               "--retention: -5m is below the minimum of 0",
		"sub orders/mail --wait -5s":                   "--wait: -5s is below the minimum of 1ms",
		"topic create o --partitoins 3":                "did you mean \"--partitions\"?",
		"topic create -x":                              "last, after --: -- -x",
		"topic create o --retention-bytes 1GX":         "such as 256MiB or 1GB",
		"topic create o --max-message-bytes 5GiB":      "exceeds the maximum message size",
		"subscription create o/m --filter=":            "--filter: empty value; use true to match all messages",
		"subscription create o/m --push-url=":          "--push-url: empty value",
		"subscription create o/m --push-secret-file=":  "--push-secret-file: empty value",
		"subscription update o/m --filter=":            "--filter: empty value; use true to match all messages",
		"sub orders/mail --max=-1":                     "--max: -1 is below the minimum of 0",
		"sub orders/mail --wait=-1s":                   "--wait: -1s",
		"sub orders/mail --wait=0s":                    "below the minimum of 1ms",
		"sub orders/mail --timeout=0s":                 "--timeout",
		"subscription seek o/m latest --partitions=":   "--partitions: empty value",
		"sub orders/mail --member=":                    "--member: empty value",
		"fetch orders --max=0":                         "--max: 0 is below the minimum of 1",
		"fetch orders --wait=-1ms":                     "--wait",
		"dlq list orders.dead --max=0":                 "--max",
		"dlq redrive orders.dead --wait=0s":            "--wait",
		"topic create orders --retention=-1h":          "--retention: -1h is below",
		"topic update orders --retention=-1h":          "--retention",
		"subscription create o/m --ack-deadline=-1s":   "--ack-deadline",
		"subscription update o/m --ack-deadline=-1s":   "--ack-deadline",
		"topic create orders --partitions=0":           "--partitions: 0 is below the minimum of 1",
		"topic create orders --replicas=0":             "--replicas",
		"topic create orders --retention=soon":         "12h, 7d or 1d12h",
		"node drain n1 --within=0s":                    "--within",
		"dev --data=":                                  "--data: empty value; pass a value or omit the flag",
		"dev --drain-timeout=-1s":                      "--drain-timeout",
		"verify /var/deck":                             "pass the directory as --data /var/deck",
		"verify --data=":                               "--data: empty value",
		"serve --id n1 --data d --peers n1=a:1,n1=b:2": "n1 is listed twice",
	} {
		if out, code := printed(t, strings.Fields(args)...); code != 2 || !strings.Contains(out, want) {
			t.Errorf("tapedeck %s: exit code %d, no %q in:\n%s", args, code, want, out)
		}
	}
	t.Setenv("TAPEDECK_MEMBER", "") // as good as not set
	if _, err := parsed(t, "sub", "orders/mail"); err != nil {
		t.Error(err)
	}
}

func TestAClientsFlagsMayStandBeforeTheCommand(t *testing.T) {
	for args, want := range map[string]string{
		"--server a:1 topic list":                     "topic list --server a:1",
		"--server=a:1 --json --timeout 1s topic list": "topic list --server=a:1 --json --timeout 1s",
		"--json topic get -- -x":                      "topic get --json -- -x",
		"--server":                                    "--server",
		"--server a:1":                                "--server a:1",
		"topic list --json":                           "topic list --json",
	} {
		if got := strings.Join(asMeant(strings.Fields(args)), " "); got != want {
			t.Errorf("%s is taken for %s; want %s", args, got, want)
		}
	}
	r, err := parsed(t, asMeant([]string{"--server", "a:1", "topic", "create", "o", "--retention-bytes", "1GiB",
		"--max-message-bytes", "512KiB"})...)
	if c := r.Topic.Create; err != nil || c.Server[0] != "a:1" || c.RetentionBytes != 1<<30 ||
		c.MaxMessageBytes != 512<<10 {
		t.Errorf("%+v %v", c, err)
	}
}

func TestPeerLists(t *testing.T) {
	for list, want := range map[string]string{
		"n1=a:1,n2=b:2,n3=c:3": "",
		"n1=a:1, n2=[::1]:2":   "",
		"n1=a:1,n1=a:1":        "n1 is listed twice",
		"n1=a:1,n1=b:1":        "n1 is listed twice, with a:1 and b:1",
		"n1=a:1,n2=a:1":        "n1 and n2 have the same address, a:1",
		"n1":                   "NAME=HOST:PORT",
		"n1=a":                 "NAME=HOST:PORT",
		"n1=a:0":               "NAME=HOST:PORT",
		"n1=:7070":             "NAME=HOST:PORT",
		"n1=a:1,":              "NAME=HOST:PORT",
		"N 1=a:1":              "a-z 0-9",
	} {
		_, err := parsed(t, "serve", "--id", "n1", "--data", "d", "--peers", list)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v; want %q", list, err, want)
		}
	}
}

// A folder of dev's is no node's: whoever takes it for one is told whose are in it.
func TestAFolderOfSeveralNodesIsNoNodes(t *testing.T) {
	dir := t.TempDir()
	cl := startTestCluster(t, 2, dir)
	if err := cl.Stop(10 * time.Second); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"verify", "--data", dir},
		{"node", "rebuild", "--yes", "--data", dir},
		{"serve", "--id", "n1", "--data", dir, "--listen", "127.0.0.1:0", "--peers", "n1=127.0.0.1:1"},
	} {
		if out, code := printed(t, args...); code != 1 || !strings.Contains(out, "directories of n1, n2") ||
			!strings.Contains(out, filepath.Join(dir, "n1")) {
			t.Errorf("%v: exit code %d:\n%s", args, code, out)
		}
	}
	if out, code := printed(t, "verify", "--data", filepath.Join(dir, "n2")); code != 0 {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestAnUpdateThatChangesNothingSaysSo(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1 --partitions 2 --retention 1h", "2 partitions, 1 replica each")
	s.fails("topic update orders", "nothing changed", "--partitions")
	s.ok("", "topic update orders --partitions 2 --retention 1h", "nothing changed")
	s.ok("", "topic update orders --partitions 3 --retention 1h", "topic orders changed", "auto.offset.reset")
	s.ok("", "topic update orders --max-message-bytes 2048", "changed")
	s.ok("", "topic update orders --max-message-bytes 2048", "nothing changed")
	s.fails("topic update orders --max-message-bytes 10", "10 is outside the range 1.0 KiB to 10.0 MiB", "includes key")
	s.fails("topic update nothing --partitions 1", "does not exist")
	s.ok("", "subscription create orders/mail --ack-deadline 1m")
	s.fails("subscription update orders/mail", "nothing changed", "--ack-deadline")
	s.ok("", "subscription update orders/mail --ack-deadline 1m", "nothing changed")
	s.fails("subscription update orders/mail --max-attempts 3", "requires a --dead-letter-topic")
	s.ok("", "topic create lost --replicas 1")
	s.ok("", "subscription update orders/mail --max-attempts 3 --dead-letter-topic lost --limit 5", "changed")
	s.ok("", "subscription describe orders/mail", "lost")
	s.ok("", "subscription update orders/mail --max-attempts 0 --limit 0 --expire 30d", "changed")
	s.ok("", "subscription describe orders/mail", "any", "none", "unless used")
	s.ok("", "subscription update orders/mail --ack-deadline 2m", "subscription orders/mail changed")
	s.ok("one\n", "pub orders", "published 1 message to")
	s.fails("fetch orders --offset 9", "the log ends at offset")
	s.fails("topic get order", `did you mean "orders"?`, "tapedeck topic list")
	(shell{t, strings.Replace(s.server, "http:", "https:", 1)}).fails("topic list", "nodes serve plain HTTP")
}
