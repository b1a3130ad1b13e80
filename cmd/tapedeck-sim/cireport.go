package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

// The code in cireport*.go writes the results of tapedeck-sim test and exec as JUnit XML and as JSON.
//
// Invariants:
//   - A report of an earlier sweep never survives the start of another.
//   - A sweep that has not passed never yields a report in which all cases pass.
//   - The XML is well-formed, whatever bytes a test has printed.

const (
	// maxOutputBytes of a case's output are kept, for the first maxOutputs cases that have any.
	maxOutputBytes = 64 << 10
	maxOutputs     = 100
	maxReasonBytes = 2000
)

// skippedCase is the verdict of a test that has skipped itself.
const skippedCase = "skipped"

// reportCase is a seed or fault file, or a problem of the whole sweep.
type reportCase struct {
	Suite    string              `json:"suite"` // the Go package, or "exec"
	Name     string              `json:"name"`
	Seed     uint64              `json:"seed"`
	Verdict  string              `json:"verdict"`
	Exit     int                 `json:"exit_code"`
	Reason   string              `json:"reason,omitempty"`
	Seconds  float64             `json:"seconds"`
	Coverage *appreplay.Coverage `json:"coverage,omitempty"`
	Files    string              `json:"files,omitempty"` // the directory with the logs
	Output   string              `json:"output,omitempty"`
}

// ciReport collects the cases of a sweep. It is not safe for concurrent use.
type ciReport struct {
	Verdict string       `json:"verdict"`
	Exit    int          `json:"exit_code"`
	Cases   []reportCase `json:"runs"`

	junitPath, jsonPath string
	outputs             int
}

// startCIReport replaces the files with the report of an unfinished sweep, which remains if the process is killed.
// An empty path means no file.
func startCIReport(junitPath, jsonPath string) (*ciReport, error) {
	if junitPath != "" && junitPath == jsonPath {
		return nil, errors.New("--junit and --json name the same file")
	}
	unfinished := ciReport{junitPath: junitPath, jsonPath: jsonPath}
	err := unfinished.Finish(sim.Undecided, sim.ExitName(sim.Undecided), "tapedeck-sim has not finished")
	return &ciReport{junitPath: junitPath, jsonPath: jsonPath}, err
}

// Add adds a case, and shortens its texts.
func (r *ciReport) Add(c reportCase) {
	if r.junitPath == "" && r.jsonPath == "" {
		return
	}
	if c.Output != "" {
		r.outputs++
	}
	if r.outputs > maxOutputs {
		c.Output = ""
	}
	c.Output = errtext.Shorten(c.Output, maxOutputBytes)
	c.Reason = errtext.Shorten(c.Reason, maxReasonBytes)
	r.Cases = append(r.Cases, c)
}

// Finish writes the files. If no case has the sweep's exit code, it adds one with the reason.
func (r *ciReport) Finish(exit int, verdict, reason string) error {
	r.Exit = exit
	r.Verdict = verdict
	isExplained := slices.ContainsFunc(r.Cases, func(c reportCase) bool { return c.Exit == exit })
	if exit != sim.Passed && !isExplained {
		r.Add(reportCase{Suite: "tapedeck-sim", Name: "sweep", Verdict: verdict, Exit: exit, Reason: reason})
	}
	return errors.Join(write("--junit", r.junitPath, r.junit), write("--json", r.jsonPath, r.json))
}

func (r *ciReport) json() ([]byte, error) { return json.MarshalIndent(r, "", "  ") }

func write(flag, path string, encode func() ([]byte, error)) error {
	if path == "" {
		return nil
	}
	text, err := encode()
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o755)
	}
	if err == nil {
		err = os.WriteFile(path, append(text, '\n'), 0o644)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", flag, err)
	}
	return nil
}
