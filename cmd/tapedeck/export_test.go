package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

const v1Directories = "../../tools/fixtures/testdata/v1/directories/"

func extractV1(t *testing.T, name string) string {
	dir := t.TempDir()
	if out, err := exec.Command("tar", "-xzf", v1Directories+name+".tar.gz", "-C", dir).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	return dir
}

// export runs the command and checks that it modified no file.
func export(t *testing.T, wantCode int, dir string, flags ...string) (stdout, stderr string) {
	t.Helper()
	state := func() (files []string) {
		for _, name := range filesBelow(t, dir) {
			info, _ := os.Stat(dir + name)
			files = append(files, fmt.Sprint(name, info.Size(), info.ModTime()))
		}
		return files
	}
	before := state()
	var out, errs strings.Builder
	code := run(t.Context(), append([]string{"export", "--data", dir}, flags...), &cli.Stdio{Out: &out, Err: &errs})
	if unchanged := slices.Equal(before, state()); code != wantCode || !unchanged {
		t.Fatalf("exit code %d, directory unchanged: %t\n%s", code, unchanged, &errs)
	}
	return out.String(), errs.String()
}

// recordedMessage has the fields of the fixtures' recordings.
type recordedMessage struct {
	Offset                uint64
	Key, PayloadSHA256    string
	Attributes            map[string]string
	EventTime, AppendTime int64
}

// parseExport returns the messages by TOPIC/PARTITION.
func parseExport(t *testing.T, text string) map[string][]recordedMessage {
	all := map[string][]recordedMessage{}
	for line := range strings.Lines(text) {
		var l struct {
			Topic string
			cli.MessageLine
		}
		if err := json.Unmarshal([]byte(line), &l); err != nil {
			t.Fatal(err)
		}
		m := recordedMessage{l.Offset, string(cli.BytesOf(l.Key, l.KeyBase64)),
			fmt.Sprintf("%x", sha256.Sum256(cli.BytesOf(l.Payload, l.PayloadBase64))), l.Attributes, 0, l.AppendTime.UnixNano()}
		if l.EventTime != nil {
			m.EventTime = l.EventTime.UnixNano()
		}
		name := fmt.Sprint(l.Topic, "/", l.Partition)
		all[name] = append(all[name], m)
	}
	return all
}

func TestExportOfV1Directories(t *testing.T) {
	for _, fixture := range []string{"own-clean", "own-killed", "own-killed-no-checkpoint", "tidwall-killed"} {
		var want struct {
			Uncommitted struct{ Topic, Leader string }
			Topics      []struct {
				Name       string
				Partitions []struct {
					Replicas []string
					Messages []recordedMessage
				}
			}
		}
		text, _ := os.ReadFile(v1Directories + fixture + ".json")
		if err := json.Unmarshal(text, &want); err != nil {
			t.Fatal(err)
		}
		wantCode := 0
		for _, topic := range want.Topics {
			for _, p := range topic.Partitions {
				if !slices.Contains(p.Replicas, "n2") {
					wantCode = 1
				}
			}
		}
		out, report := export(t, wantCode, extractV1(t, fixture)+"/n2")
		exported := parseExport(t, out)
		for _, topic := range want.Topics {
			for i, p := range topic.Partitions {
				name := fmt.Sprint(topic.Name, "/", i)
				got := exported[name]
				delete(exported, name)
				if u := want.Uncommitted; u.Topic == topic.Name && u.Leader == "n2" {
					got = got[:len(got)-1]
					expectText(t, report, fmt.Sprintf("to %d are included but", len(got)))
				}
				if got == nil && !slices.Contains(p.Replicas, "n2") {
					expectText(t, report, name+": not exported")
				} else if fmt.Sprint(got) != fmt.Sprint(p.Messages) {
					t.Errorf("%s, %s:\n got %v\nwant %v", fixture, name, got, p.Messages)
				}
			}
		}
		if len(exported) > 0 {
			t.Errorf("%s: exported the deleted partitions %v", fixture, slices.Sorted(maps.Keys(exported)))
		}
	}
}

func expectText(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Errorf("no %q in:\n%s", want, text)
	}
}

func TestExportRoundTripThroughTheJournal(t *testing.T) {
	dir := t.TempDir()
	c := startTestCluster(t, 1, dir)
	s := shell{t, c.Nodes[0].URL()}
	s.ok("", "topic create a --replicas 1")
	s.ok(`{"keyBase64":"/w==","payloadBase64":"AP8K","attributes":{"ü":"<\n"},"eventTime":"2020-01-01T00:00:00.000000001Z"}
		{"payload":""}`, "pub a --format jsonl")
	published := s.ok("", "fetch a --json")
	_, report := tapedeck(t, "", "export", "--data", dir+"/n1")
	expectText(t, report, "is in use")
	c.Kill(c.Nodes[0])
	if err := os.RemoveAll(dir + "/n1/segments"); err != nil {
		t.Fatal(err)
	}
	export(t, 1, dir+"/n1", "--topic", "b")
	out, _ := export(t, 0, dir+"/n1", "--topic", "a")

	s = shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create b --replicas 1")
	s.ok(out, "pub b --format jsonl", "published 2 messages")
	got := parseExport(t, s.ok("", "fetch b --json"))["/0"]
	for i, want := range parseExport(t, published)["/0"] {
		if want.AppendTime = got[i].AppendTime; fmt.Sprint(got[i]) != fmt.Sprint(want) {
			t.Errorf("got %v, want %v", got[i], want)
		}
	}
}

func TestExportContinuesAfterDamage(t *testing.T) {
	for pattern, want := range map[string]string{
		"/segments/*/00000000000000000000.*": "are missing", "/journal/0*/*": "ends at the last checkpoint",
	} {
		dir := extractV1(t, "own-killed") + "/n1"
		whole, _ := export(t, 1, dir) // n1 lacks some partitions
		files, _ := filepath.Glob(dir + pattern)
		data, _ := os.ReadFile(files[0])
		data[min(90, len(data)/2)] ^= 1
		if err := os.WriteFile(files[0], data, 0o600); err != nil {
			t.Fatal(err)
		}
		part, report := export(t, 1, dir)
		expectText(t, report, want)
		expectText(t, report, "the directory is damaged")
		if part == "" || part == whole {
			t.Errorf("%s: exported %d of %d bytes", pattern, len(part), len(whole))
		}
	}
}

func TestExportTakesTheLongestReplica(t *testing.T) {
	t.Parallel()
	dir, behind := t.TempDir(), t.TempDir()
	publish := func(payload string) {
		c := startTestCluster(t, 1, dir)
		s := shell{t, c.Nodes[0].URL()}
		s.ok("", "topic create a --replicas 1")
		s.ok(payload+"\n", "pub a")
		if err := c.Stop(time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	publish("first")
	if err := os.CopyFS(behind, os.DirFS(dir+"/n1")); err != nil {
		t.Fatal(err)
	}
	publish("second")
	for _, dirs := range [][2]string{{behind, dir + "/n1"}, {dir + "/n1", behind}} {
		out, _ := export(t, 0, dirs[0], "--data", dirs[1])
		if strings.Count(out, `"first"`) != 1 || strings.Count(out, `"second"`) != 1 {
			t.Errorf("%v exported:\n%s", dirs, out)
		}
	}
}

func TestExportFailsWithoutAPartition(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startTestCluster(t, 2, dir)
	shell{t, c.Nodes[0].URL()}.ok("", "topic create a --replicas 1 --partitions 2")
	shell{t, c.Nodes[0].URL()}.ok("", "cluster wait")
	if err := c.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	_, report := export(t, 1, dir+"/n1")
	expectText(t, report, "not exported, because this node has no replica")
	export(t, 0, dir+"/n1", "--data", dir+"/n2")
}

func TestExportFailsWithoutEvictedMessages(t *testing.T) {
	dir := t.TempDir()
	const fixture = "../../tools/fixtures/testdata/v2/directories/own-restored.tar.gz"
	if out, err := exec.Command("tar", "-xzf", fixture, "-C", dir).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	out, report := export(t, 1, dir+"/n1", "--data", dir+"/n2", "--data", dir+"/n3", "--topic", "orders")
	expectText(t, report, "orders/0: offsets 0 to 10 are not exported, because they are only in the object store")
	if out == "" {
		t.Error("the messages that are on disk were not exported")
	}
}
