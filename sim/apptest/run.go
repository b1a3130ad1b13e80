package apptest

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

// Run calls test once per seed, each time as a subtest with a new, healthy cluster. When test
// returns, Run heals the cluster, stops the programs, and checks the history.
// A failure logs the faults and the replay commands, and saves the timeline, the history and the nodes' log.
//
// Run first replays the files testdata/*.faults that name the test. Under tapedeck-sim test, it
// runs only the seed or file that the command has chosen for the process.
func Run(t *testing.T, options Options, test func(t *testing.T, c *Cluster)) {
	t.Helper()
	if options.Nodes < 0 || options.Nodes > maxNodes || options.FaultInterval < 0 || options.Timeout < 0 {
		t.Fatalf("invalid options %+v: Nodes must be 1 to %d, and durations must not be negative", options, maxNodes)
	}
	options.Nodes = cmp.Or(options.Nodes, 3)
	options.FaultInterval = cmp.Or(options.FaultInterval, 2*time.Second)
	options.Timeout = cmp.Or(options.Timeout, 30*time.Minute)
	request, err := appreplay.Receive()
	if err != nil {
		t.Fatalf("cannot read the request of tapedeck-sim: %v", err)
	}
	run := func(t *testing.T, plan appreplay.Plan, fixed bool) {
		if options.Kafka {
			restoreMetrics := disableSaramaMetrics()
			defer restoreMetrics()
		}
		stopWatching := watchDeadline(t)
		defer stopWatching()
		defer reportLeak(t, request)
		synctest.Test(t, func(t *testing.T) {
			c := &Cluster{t: t, options: options, request: request, plan: plan, fixed: fixed}
			c.run(func() { test(t, c) })
		})
	}
	switch {
	case request == nil:
		runPlain(t, cmp.Or(options.Seeds, 1), run)
	case request.List:
		if err := request.Respond(appreplay.Report{Tests: []string{t.Name()}}); err != nil {
			t.Fatal(err)
		}
		t.SkipNow()
	case !t.Run(fmt.Sprint("seed=", request.Plan.Seed), func(t *testing.T) { run(t, request.Plan, request.Fixed) }):
		t.FailNow() // the report must end with the cluster that failed
	}
}

// runPlain runs the saved fault files and the seeds under go test.
func runPlain(t *testing.T, seeds uint64, run func(t *testing.T, plan appreplay.Plan, fixed bool)) {
	t.Helper()
	saved, err := appreplay.Saved(".")
	if err != nil {
		t.Fatal(err)
	}
	name := t.Name()
	runOne := func(t *testing.T, plan appreplay.Plan, flags string) {
		t.Cleanup(func() {
			if t.Failed() {
				testrun.Printf(t, "with exact replay: tapedeck-sim test%s %s", testrun.Package(), flags)
			}
		})
		run(t, plan, plan.Path != "")
	}
	for _, plan := range saved {
		if path, _ := filepath.Abs(plan.Path); plan.Test == name {
			t.Run(filepath.Base(path), func(t *testing.T) { runOne(t, plan, "--replay "+testrun.Quote(path)) })
		}
	}
	testrun.Seeds(t, 1, seeds, func(t *testing.T, seed uint64) {
		flags := fmt.Sprintf("--run %s --seeds %d", testrun.Quote(appreplay.Pattern(name)), seed)
		runOne(t, appreplay.Plan{Seed: seed}, flags)
	})
}

// artifacts returns the directory for the run's files, if they are wanted.
func artifacts(t testrun.T, request *appreplay.Request) (files testrun.Artifacts, wanted bool) {
	if request != nil {
		return testrun.ArtifactsIn(t, request.Files), request.Files != ""
	} else if !t.Failed() {
		return files, false
	}
	return testrun.NewArtifacts(t), true
}

// reportLeak turns synctest's panic about leftover goroutines into a failure, so that other tests still run.
func reportLeak(t *testing.T, request *appreplay.Request) {
	if p := recover(); strings.HasPrefix(fmt.Sprint(p), "deadlock: main bubble goroutine has exited") {
		t.Error("goroutines outlived the test: close every producer and end every subscriber")
		if files, ok := artifacts(t, request); ok {
			files.Write("goroutines.txt", writeGoroutines)
		}
	} else if p != nil {
		panic(p)
	}
}
