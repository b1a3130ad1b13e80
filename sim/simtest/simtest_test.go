package simtest_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/sim"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
	"github.com/tapedeck/tapedeck/sim/simtest"
)

func TestMessagesRoundTrip(t *testing.T) {
	c := simtest.Start(t, 1)
	c.CreateTopic("orders")
	sent := [][2]string{{"", ""}, {"-", "two words\nand=100%"}, {"k ü", "attempt 3"}}
	for _, m := range sent {
		if err := c.Publish("orders", m[0], m[1]); err != nil {
			t.Fatal(err)
		}
	}
	c.Crash("all")
	c.Restart("all")
	for _, mode := range []string{"ordered", "shared"} {
		c.Advance(5 * time.Second)
		c.Subscribe("orders/"+mode, "mode="+mode)
		got, err := c.Pull("orders/"+mode, "m1", "wait=1s")
		if err != nil || len(got) != len(sent) {
			t.Fatalf("%s: got %+v, %v", mode, got, err)
		}
		for i, m := range got {
			if err := c.Ack(m); err != nil || [2]string{m.Key, m.Payload} != sent[i] || m.Attempt != 1 {
				t.Errorf("%s: got %+v, want %q; ack: %v", mode, m, sent[i], err)
			}
		}
		c.Advance(time.Minute)
		if got, err := c.Pull("orders/"+mode, "m2", "wait=1s"); len(got) > 0 || err != nil {
			t.Errorf("%s: after the acks, got %+v, %v", mode, got, err)
		}
	}
}

func TestRequestsReturnErrors(t *testing.T) {
	c := simtest.Start(t, 1, "topic=orders")
	if _, err := c.Pull("orders/missing", "m1"); err == nil || !strings.Contains(err.Error(), "NOT_FOUND") {
		t.Errorf("pull from a missing subscription: %v", err)
	}
	c.Do("leader orders/0 n1")
	c.Partition("n2,n3", "n1")
	if err := c.Publish("orders", "", "a", "at=n1"); !errors.Is(err, simtest.ErrUnknownOutcome) {
		t.Errorf("publish without a quorum: %v", err)
	}
	c.Heal()
	c.Advance(5 * time.Second)
	if err := c.Publish("orders", "", "b", "at=n1"); err != nil {
		t.Errorf("publish after healing: %v", err)
	}
}

// checkSaved verifies that the saved scenario reproduces the failure without an irrelevant command.
func checkSaved(t *testing.T, files map[string]string, exit int, irrelevant string) {
	t.Helper()
	text := files["scenario.txt"]
	if result, err := sim.RunScenario(text, nil); err != nil || result.Exit != exit || strings.Contains(text, irrelevant) {
		t.Errorf("exit %d, %v, for the scenario:\n%s", result.Exit, err, text)
	}
	if !strings.Contains(files["run.html"], `"exit":"`+sim.ExitName(exit)) {
		t.Error("the page does not show the verdict")
	}
}

func TestFailingScriptIsShrunk(t *testing.T) {
	files := testrun.RunFailing(t, func() {
		c := simtest.Start(t, 1, "nodes=1")
		c.CreateTopic("orders", "replicas=1")
		c.CreateTopic("unrelated", "replicas=1")
		_ = c.Publish("orders", "", "lost")
		c.Crash("n1")
		c.Do("wipe n1")
	}, "safety", "replay: go test -run '^TestFailingScriptIsShrunk$' github.com/tapedeck/tapedeck/sim/simtest\n")
	checkSaved(t, files, sim.SafetyBroken, "unrelated")
}

func TestFailingSeedIsShrunk(t *testing.T) {
	files := testrun.RunFailing(t, func() {
		simtest.Seeds(t, 4, 4, func(o *sim.Options) {
			*o = sim.Plan(sim.Light(2*time.Second), []sim.Strike{{Kind: "pause", Node: "n1", For: time.Second}})
			o.Liveness = time.Microsecond
		})
	}, "liveness", "replay: TAPEDECK_SEEDS=4 go test -run '^TestFailingSeedIsShrunk$/^seed=4$'")
	checkSaved(t, files, sim.LivenessBroken, "strike pause")
}

func TestScenarioFiles(t *testing.T) {
	testrun.RunFailing(t, func() {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"differs.txt": "\ufeffcluster seed=1 topic=t\r\npublish t\r\n----\r\n0@1\r\n",
			"invalid.txt": "cluster seed=1\npublsh t\n----\n",
			"utf16.txt":   "\xff\xfec\x00",
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		simtest.Scenarios(t, filepath.Join(dir, "*.txt"))
		simtest.Scenarios(t, "missing/*.txt")
	}, "line 3: expected", "scenario --rewrite", "run.html", "did you mean publish",
		"is not UTF-8", "no scenario file matches")
}
