package main

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestCleanupSettings(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("", "topic update t --tombstone-retention 2h", "1d -> 2h", "no effect under the cleanup policy delete")
	s.ok("", "topic update t --cleanup compact --max-compaction-lag 1h", "cleanup: delete -> compact",
		"max-compaction-lag: none -> 1h", "retention has no effect")
	s.ok("", "topic get t", "does not apply", "compact; tombstone retention 2h, minimum lag none, maximum lag 1h",
		"retention has no effect", "COMPACTED-END")
	s.fails("topic update t --min-compaction-lag 2h", "--max-compaction-lag", "at least the minimum lag")
	s.fails("topic update t --tombstone-retention 0", "--tombstone-retention", "positive")
	s.fails("topic update t --cleanup delete --replicas 1", "two updates")
	s.fails("topic create t --replicas 1 --cleanup delete", "different settings", "--cleanup")
	out := s.ok("", "topic update t --cleanup compact,delete --max-compaction-lag 0", "1h -> none")
	if strings.Contains(out, "warning") {
		t.Errorf("every setting applies, but:\n%s", out)
	}
	s.ok("", "topic list", "compact,30d")
	if out, code := s.run("no key\n", "pub", "t"); code != 1 || !strings.Contains(out, "is compacted") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
	s.fails("pub t --tombstone --key-separator =", "--tombstone takes")
	s.ok("", "pub t --tombstone --key k --delay 0s")
	s.matches("sub t/s --follow --max 1", `k\t\(tombstone\)`)
}

// compact leaves the offsets 2, 5, 6 and 7 in the topic c.
func (s shell) compact() {
	s.t.Helper()
	s.ok("", "topic create c --replicas 1")
	s.ok("a=1\nb=1\na=2\nd=1\nb=2\nb=3\n", "pub c --key-separator =")
	s.ok("d\n", "pub c --tombstone")
	s.ok(`{"key":"e","tombstone":true}`, "pub c --format jsonl")
	s.awaitCompacted("8")
}

// awaitCompacted compacts the topic c up to an offset, and returns its status.
func (s shell) awaitCompacted(end string) string {
	s.t.Helper()
	s.ok("", "topic update c --cleanup compact --max-compaction-lag 1s --force")
	return s.await("topic get c --json", `"compactedEnd":"`+end+`"`)
}

func TestReadingACompactedTopic(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startTestCluster(t, 1, dir)
	s := shell{t, c.Nodes[0].URL()}
	s.compact()
	s.ok("", "topic update c --max-compaction-lag 0")
	s.ok("new\n", "pub c --key a")
	const all = "^0/2\ta\t2\n0/5\tb\t3\n0/6\td\t.tombstone.\n0/7\te\t.tombstone.\n0/8\ta\tnew\n"
	s.matches("fetch c", all+"$")
	s.matches("fetch c --offset 3 --max 1", "^0/5\tb\t3\n.*--offset 6")
	s.ok("", "search c --key b", "found 1 message in 5 of 5 messages")
	for _, mode := range []string{"ordered", "shared"} {
		s.ok("", "subscription create c/"+mode+" --mode "+mode)
		s.matches("sub c/"+mode, all)
		s.ok("", "subscription get --json c/"+mode, `"cursor":"9"`)
		s.ok("", "subscription seek c/"+mode+" 3 --yes")
		s.matches("sub --max 1 c/"+mode, "^0/5\t")
	}
	want := s.ok("", "fetch c --json", `"tombstone":true`)
	if err := c.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	exported, _ := export(t, 0, dir+"/n1")
	if got := strings.ReplaceAll(exported, `"topic":"c",`, ""); got != want {
		t.Errorf("exported:\n%s\nfetched:\n%s", got, want)
	}
	s = singleNode(t)
	s.ok(exported, "pub t --format jsonl")
	s.matches("fetch t", "0/2\td\t.tombstone.\n")
}

// While rebalancing is paused, the compacted messages do not follow their partition to the other node.
func TestExportNeedsTheCompactedMessages(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startTestCluster(t, 2, dir)
	s := shell{t, c.Nodes[0].URL()}
	s.compact()
	want := s.ok("", "fetch c --json")
	from, to := "n2", "n1"
	if strings.Contains(s.ok("", "topic get c --json"), `"leader":"n1"`) {
		from, to = to, from
	}
	s.ok("", "cluster rebalance --pause")
	s.ok("", "partition move c 0 --from "+from+" --to "+to)
	holder := "/" + to
	if err := c.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	if _, report := export(t, 1, dir+holder); !strings.Contains(report, "offsets 0 to 7 are not exported") {
		t.Error(report)
	}
	for _, order := range [][2]string{{"/n1", "/n2"}, {"/n2", "/n1"}} {
		exported, _ := export(t, 0, dir+order[0], "--data", dir+order[1])
		if got := strings.ReplaceAll(exported, `"topic":"c",`, ""); got != want {
			t.Errorf("%v exported:\n%s\nfetched:\n%s", order, got, want)
		}
	}
	other := t.TempDir()
	if err := startTestCluster(t, 1, other).Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	if out, report := export(t, 1, dir+holder, "--data", other+"/n1"); out != "" ||
		!strings.Contains(report, "another cluster") {
		t.Error(out, report)
	}
}

func TestCompactionKeepsATopicCompressed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startTestCluster(t, 1, dir)
	s := shell{t, c.Nodes[0].URL()}
	s.ok("", "topic create c --replicas 1")
	var lines string
	for _, key := range "abcdefgb" {
		lines += string(key) + "=" + strings.Repeat("text ", 1000) + "\n"
	}
	s.ok(lines, "pub c --key-separator = --compression zstd")
	small := regexp.MustCompile(`"compactedBytes":"\d{3,4}"`)
	first := s.awaitCompacted("8")
	s.ok("new\n", "pub c --key h") // the next pass rewrites the compacted messages
	if second := s.awaitCompacted("9"); !small.MatchString(first) || !small.MatchString(second) {
		t.Errorf("35 KB of repeated text take 10 KB or more:\n%s%s", first, second)
	}
	want := s.ok("", "fetch c --json")
	if err := c.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	exported, _ := export(t, 0, dir+"/n1")
	if strings.ReplaceAll(exported, `"topic":"c",`, "") != want || strings.Count(want, "text ") != 7000 {
		t.Errorf("exported %d bytes, and fetched %d", len(exported), len(want))
	}
}

// Every second message is replaced, so each survivor needs a batch header, which is larger than a message.
// A topic that grew could pass its size limit, and lose the latest messages of its oldest keys.
func TestCompactionDoesNotEnlargeATopicOfSmallMessages(t *testing.T) {
	t.Parallel()
	var lines strings.Builder
	for key := range 2000 {
		fmt.Fprintf(&lines, "%d=v\nh=v\n", key)
	}
	s := singleNode(t)
	s.ok("", "topic create c --replicas 1")
	s.ok(lines.String(), "pub c --key-separator =")
	before := statusNumber(t, s.ok("", "topic get c --json"), "bytes")
	first := statusNumber(t, s.awaitCompacted("4000"), "compactedBytes")
	s.ok("new\n", "pub c --key h") // the next pass rewrites the compacted messages
	second := statusNumber(t, s.awaitCompacted("4001"), "compactedBytes")
	if max(first, second) > before {
		t.Errorf("compaction turned %d bytes into %d, and then into %d", before, first, second)
	}
	if got := strings.Count(s.ok("", "fetch c --max 5000"), "\tv\n"); got != 2000 {
		t.Errorf("fetched %d of the 2000 keys", got)
	}
}

// statusNumber returns the first 64-bit field with a name in the JSON of a topic's status.
func statusNumber(t *testing.T, status, field string) int {
	t.Helper()
	match := regexp.MustCompile(`"` + field + `":"(\d+)"`).FindStringSubmatch(status)
	if match == nil {
		t.Fatalf("no field %s in:\n%s", field, status)
	}
	n, err := strconv.Atoi(match[1])
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestRedriveIntoACompactedTopic(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("", "topic create dead --replicas 1")
	s.ok("", "topic create c --replicas 1 --cleanup compact")
	s.ok("", "subscription create c/failed --max-attempts 1 --dead-letter-topic dead")
	s.ok("a=a1\nb=b1\nc=c1\n", "pub dead --key-separator = --attribute tapedeck.dead-letter.topic=c "+
		"--attribute tapedeck.dead-letter.subscription=c/failed")
	s.ok("b=b2\n", "pub c --key-separator =")
	s.ok("", "dlq redrive dead --only-failed", "sent 3 messages back", "warning: topic c is compacted: the latest")
	s.ok("a=a2\n", "pub c --key-separator =")
	s.awaitCompacted("5")
	s.matches("sub c/failed --max 4 --format payload", "^b2\nb1\nc1\na2\n$")
	s.ok("", "subscription create c/new")
	s.matches("sub c/new --max 2 --format payload", "^b2\na2\n$")

	if out := s.ok("", "dlq redrive dead 0/0 0/1 --to c"); strings.Count(out, "revives the key") != 1 {
		t.Errorf("want one warning:\n%s", out)
	}
	if out := s.ok("", "dlq redrive dead 0/0 --to t"); strings.Contains(out, "warning") {
		t.Errorf("the target is not compacted, but:\n%s", out)
	}
}

func TestCompactedDeadLetterTopic(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	const warning = "warning: topic c is compacted, so a dead letter is lost"
	s.ok("", "topic create c --replicas 1")
	s.ok("", "subscription create t/failed --max-attempts 1 --dead-letter-topic c")
	s.ok("", "topic update c --cleanup compact --force")
	s.ok("", "subscription update t/failed --max-attempts 2 --dead-letter-topic c", warning)
	s.ok("", "topic get c", warning)

	s.ok("b=1\na=1\na=2\n", "pub c --key-separator = --attribute tapedeck.dead-letter.topic=t")
	s.awaitCompacted("3")
	s.fails("dlq redrive c 0/1", "no message at offset 1")
	s.ok("", "dlq redrive c --to t", "sent 2 messages back")
}

func TestAnExportOfACompactedTopicKeepsPartitionsAndLatestValues(t *testing.T) {
	n := startDeletingNode(t)
	n.ok("", "topic create dead --replicas 1")
	n.ok("", "topic create c --replicas 1 --cleanup compact")
	n.ok("", "subscription create c/failed --max-attempts 1 --dead-letter-topic dead")
	n.ok("a=old\nb=hashed\n", "pub c --key-separator =")
	n.ok("a=chosen\n", "pub c --key-separator = --partition 0")
	n.ok("a=old\n", "pub dead --key-separator = --attribute tapedeck.dead-letter.topic=c "+
		"--attribute tapedeck.dead-letter.subscription=c/failed")
	n.ok("", "dlq redrive dead")
	n.awaitCompacted("4")
	noError(t, n.cluster.Stop("n1"))
	out, report := export(t, 0, n.dir, "--topic", "c")
	want := regexp.MustCompile(`^.*"payload":"hashed".*Z"}\n.*"payload":"chosen".*"partitionChosen":true}\n$`)
	if !want.MatchString(out) || !strings.Contains(report, "offsets 3 to 3 are left out") {
		t.Errorf("got:\n%s%s", out, report)
	}
}
