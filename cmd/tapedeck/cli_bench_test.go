package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/bench"
)

func TestBenchPublishReportsStoredMessages(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	file := filepath.Join(t.TempDir(), "report.json")
	const command = "bench publish --topic t --replicas 1 --partitions 2 --keys 50 --message-size 100 --window 8 " +
		"--warmup 1ms --rounds 1 --name mine --json %s --duration %v"
	// A round without an acknowledgment fails, so a slow machine gets longer ones.
	for round := 20 * time.Millisecond; ; round *= 2 {
		out, code := s.run("", strings.Fields(fmt.Sprintf(command, file, round))...)
		if code == 0 && strings.Contains(out, "mine") {
			break
		}
		if round > time.Minute || !strings.Contains(out, "no message was acknowledged") {
			t.Fatalf("exit code %d:\n%s", code, out)
		}
	}
	var report bench.Report
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &report)
	}
	result := report.Find("mine")
	if err != nil || result == nil || len(result.Rounds) != 1 {
		t.Fatalf("%v:\n%s", err, text)
	}
	f := result.Rounds[0]
	if f.Messages == 0 || f.Errors != 0 || f.Ack == nil || len(f.Partitions) != 2 {
		t.Errorf("the round has %+v", f)
	}
	s.ok("", "subscription create t/all")
	var backlog struct {
		Lag float64 `json:",string"`
	}
	if err := json.Unmarshal([]byte(s.ok("", "subscription get t/all --json")), &backlog); err != nil {
		t.Fatal(err)
	}
	if backlog.Lag < f.Messages {
		t.Errorf("%v messages were reported, but %v are stored", f.Messages, backlog.Lag)
	}
	s.fails("bench publish --replicas 1 --message-size 8", "too small")
}
