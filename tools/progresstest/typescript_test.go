//go:build integration

package progresstest

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const nodeProgram = "bin/progress-worker.mjs"

// command is a line of the input of web/testing/progress-worker.ts.
type command struct {
	// Verb is "start" (a worker), or "down" or "up" (the workers' database).
	Verb              string
	Worker, BatchSize int
	JobMs             int64
	IsBroken, Exits   bool
}

// report is a line of its output: the start of a call, the same call with its end, or a subscriber's error.
type report struct {
	Error          string
	Worker         int
	Payloads       []string
	StartMs, EndMs int64 // Unix times
	Failed         bool
}

// startNodeProcess starts the process of a case's TypeScript workers, and returns its input. In a process for all
// cases, a busy one would delay the others.
func (c *testCase) startNodeProcess() *json.Encoder {
	cmd := exec.Command("node", append([]string{filepath.Join(root, nodeProgram), c.ref}, c.cluster.Addresses()...)...)
	cmd.Stderr = c.t.Output()
	cmd.SysProcAttr = harness.ChildAttributes()
	input := must(cmd.StdinPipe())(c.t)
	reports := json.NewDecoder(must(cmd.StdoutPipe())(c.t))
	check(c.t, cmd.Start())
	var reading sync.WaitGroup
	c.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		reading.Wait()
		_ = cmd.Wait()
	})
	check(c.t, reports.Decode(&report{})) // an empty one says that the program is loaded
	reading.Go(func() { c.readReports(reports) })
	return json.NewEncoder(input)
}

func (c *testCase) readReports(reports *json.Decoder) {
	for {
		var r report
		if err := reports.Decode(&r); err != nil {
			c.history.noteError("the process has ended: " + err.Error())
			return
		}
		switch {
		case r.Error != "":
			c.history.noteError(r.Error)
		case r.EndMs == 0:
			c.history.noteStart(time.UnixMilli(r.StartMs))
		default:
			c.history.noteEnd(call{
				worker:   r.Worker,
				payloads: r.Payloads,
				start:    time.UnixMilli(r.StartMs),
				end:      time.UnixMilli(r.EndMs),
				failed:   r.Failed,
			})
		}
	}
}
