package scenarios

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim"
)

var rewrite = flag.Bool("rewrite", false, "write the output seen into the scenario files")

func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("*/*.txt")
	files = slices.DeleteFunc(files, func(file string) bool { return filepath.Dir(file) == "bugs" })
	if err != nil || len(files) < 60 {
		t.Fatalf("found %d scenario files (%v), want at least 60", len(files), err)
	}
	if unsorted, _ := filepath.Glob("*.txt"); len(unsorted) > 0 {
		t.Errorf("move %v into the folder of its subject", unsorted)
	}
	for i, file := range files {
		// Each replay is compared with the file. One file of each subject also has its whole trace compared.
		isFirstOfSubject := i == 0 || filepath.Dir(files[i-1]) != filepath.Dir(file)
		t.Run(strings.TrimSuffix(file, ".txt"), func(t *testing.T) { replay(t, file, isFirstOfSubject) })
	}
}

func replay(t *testing.T, file string, twice bool) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(string(text), "# ") || !strings.Contains(string(text), "Claim: ") {
		t.Errorf("%s does not begin with a comment that says what it claims", file)
	}
	r, err := sim.RunScenario(string(text), nil)
	if err != nil {
		t.Fatal(err)
	}
	if *rewrite {
		if err := os.WriteFile(file, []byte(r.Rewritten), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	for _, d := range r.Differences {
		t.Errorf("%s: %s", file, d)
	}
	if r.Exit != sim.Passed {
		t.Errorf("%s: %s", file, sim.ExitName(r.Exit))
	}
	if len(r.Differences) == 0 && r.Rewritten != string(text) {
		t.Errorf("%s is not as -rewrite would write it", file)
	}
	if !twice {
		return
	}
	again, err := sim.RunScenario(string(text), nil)
	if err != nil || again.Hash != r.Hash {
		t.Errorf("%s: a second replay has the trace %016x, the first %016x (%v)", file, again.Hash, r.Hash, err)
	}
}

// A file that an editor gave other ends of lines means the same.
func TestLinesMayEndAsOnWindows(t *testing.T) {
	text := strings.ReplaceAll("cluster seed=1 topic=o\npublish o payload=a\n----\n0@0\n", "\n", "\r\n")
	if r, err := sim.RunScenario(text, nil); err != nil || r.Exit != sim.Passed || len(r.Differences) > 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

// Whatever a file cannot mean is refused, with its line.
func TestMistakesAreRefused(t *testing.T) {
	const head = "cluster seed=1\n----\n\n"
	for text, want := range map[string]string{
		"publish orders\n----\n":                         "line 1",
		"cluster nodes=3\n----\n":                        "line 1, column 1: cluster: requires seed=",
		head + "dance\n----\n":                           `line 4, column 1: "dance" is not a command`,
		head + "run 2\n----\n":                           `line 4, column 5: run: "2" is not a duration with a unit`,
		head + "run 2s 3s\n----\n":                       `line 4, column 8: run: does not take "3s"`,
		head + "crash n1 unsinced=keep\n----\n":          "line 4, column 10: crash: does not take unsinced=",
		head + "topic t partition=2\n----\n":             "did you mean partitions=?",
		head + "subscribe t/s\n----\n":                   `topic "t" does not exist`,
		head + "crash n1 unsynced=some\n----\n":          "line 4, column 10: crash: unsynced=some is not one of",
		head + "crash n9\n----\n":                        `line 4, column 7: crash: there is no node "n9"`,
		head + "restart n1\n----\n":                      "line 4, column 9: restart: n1 is running",
		head + "run 1s\n# why\n----\n":                   "comments and blank lines go between blocks",
		head + "mark \"a b\"\n----\n":                    "arguments cannot contain spaces",
		head + "run 1s\n":                                "missing ----",
		head + "----\n":                                  "line 4: ---- without a command",
		head + "cluster seed=2\n----\n":                  "line 4, column 1: cluster: can appear only once",
		head + "strike crash n1\n----\n":                 "line 4, column 1: strike: can be used only in a swarm",
		"swarm seed=1\ncrash n1\n----\n":                 "line 2, column 1: crash: cannot be used in a swarm",
		"swarm seed=1\nstrike quake n1\n----\n":          "line 2, column 8: strike: \"quake\" is not one of",
		"swarm seed=1\nload producers=x\n----\n":         "line 2, column 6: load: producers=",
		"swarm seed=1\nverdict\n----\n":                  "line 2, column 1: verdict: needs a topic",
		head + "pull orders/x member=a member=b\n----\n": "line 4, column 24: member is given twice",
	} {
		_, err := sim.RunScenario(text, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives %v, want an error with %q", text, err, want)
		}
	}
}

func TestVersionsThatThisReleaseCannotRunAreRefused(t *testing.T) {
	for format, place := range map[string]string{
		"cluster seed=1 version=%d\n----\n":                       "line 1, column 16: cluster: version",
		"cluster seed=1\ncrash n1\nrestart n1 version=%d\n----\n": "line 3, column 12: restart: version",
		"swarm seed=1\noperator from_version=%d\n----\n":          "line 2, column 10: operator: from_version",
	} {
		for _, version := range []uint64{1, 6, 9, 1<<32 + 7} {
			want := fmt.Sprintf("%s=%d is out of range; this release runs cluster versions 7 and 8", place, version)
			_, err := sim.RunScenario(fmt.Sprintf(format, version), nil)
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		}
		for _, version := range []uint64{7, 8} {
			if _, err := sim.RunScenario(fmt.Sprintf(format, version), nil); err != nil {
				t.Errorf("version %d: %v", version, err)
			}
		}
	}
}

func TestAFileThatUpgradesStartsAtThePreviousVersion(t *testing.T) {
	const text = `cluster seed=1 nodes=1 topic=orders replicas=1
crash n1
restart n1 version=8
settle
upgrade
----
settled
cluster version 7 -> 8
`
	r, err := sim.RunScenario(text, nil)
	if err != nil || len(r.Differences) > 0 {
		t.Errorf("%v, %v", r.Differences, err)
	}
}
