package appreplay

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
)

const (
	// dirVariable names the directory with a test process's request and report.
	dirVariable = "TAPEDECK_REQUEST"
	requestFile = "request.json"
	reportFile  = "report.jsonl"
)

// Request tells apptest.Run what to do.
type Request struct {
	// List asks only for the names of the tests.
	List bool
	// Plan has the seed. Its faults apply only if Fixed is set.
	Plan  Plan
	Fixed bool
	// Files, if set, is the directory for the timeline, the history and the log.
	Files string
	// OnReport, if set, receives the parts of the report, for a cluster in the same process. Calls can overlap.
	OnReport func(Report) `json:"-"`

	dir string
}

// Report is what a test process has reported. It is written in parts, so that it survives a crash.
type Report struct {
	Tests  []string `json:",omitempty"` // for Request.List
	Faults []Fault  `json:",omitempty"` // the faults that have begun in the last cluster
	// Effective has those that have taken effect. It comes with Coverage.
	Effective []Fault `json:",omitempty"`
	// Started begins the parts of a cluster. Finished means that it has run a test that was not skipped.
	Started, Finished bool `json:",omitempty"`
	// Exit is the first exit code that classifies a failure, or 0.
	Exit int `json:",omitempty"`
	// Verdict names that failure.
	Verdict string `json:",omitempty"`
	// Coverage is that of the last cluster. It is nil if that has not ended.
	Coverage *Coverage `json:",omitempty"`
	// Invalid explains why the plan does not fit the test.
	Invalid string `json:",omitempty"`
	// Trace has the faults, requests and log lines, in the order of virtual time.
	Trace []string `json:",omitempty"`
}

// Send writes the request into dir, and returns the environment entry for the test process.
func (r Request) Send(dir string) (string, error) {
	text, err := json.Marshal(r)
	if err != nil {
		return "", err
	}
	return dirVariable + "=" + dir, os.WriteFile(filepath.Join(dir, requestFile), text, 0o600)
}

// requestDir is removed from the environment, so that processes that a test starts do not inherit it.
var requestDir = func() string {
	defer func() { _ = os.Unsetenv(dirVariable) }()
	return os.Getenv(dirVariable)
}()

// Receive returns this process's request, or nil under plain go test.
func Receive() (*Request, error) {
	r := &Request{dir: requestDir}
	if r.dir == "" {
		return nil, nil
	}
	text, err := os.ReadFile(filepath.Join(r.dir, requestFile))
	if err != nil {
		return nil, err
	}
	// Package json prepares a type at its first use, with locks and maps that draw from the seed's schedule. A request
	// with faults has done that for Fault before the test begins, so one without must too, or their runs would differ.
	if _, err := json.Marshal(Report{Faults: []Fault{{}}}); err != nil {
		return nil, err
	}
	return r, json.Unmarshal(text, r)
}

// Respond adds a part to the report.
func (r *Request) Respond(part Report) error {
	if r.OnReport != nil {
		r.OnReport(part)
		return nil
	}
	file, err := os.OpenFile(filepath.Join(r.dir, reportFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(file).Encode(part), file.Close())
}

// ReadReport joins the parts that the process with the request in dir has written.
func ReadReport(dir string) (r Report, err error) {
	file, err := os.Open(filepath.Join(dir, reportFile))
	if errors.Is(err, os.ErrNotExist) {
		return r, nil
	} else if err != nil {
		return r, err
	}
	defer func() { _ = file.Close() }()
	for parts := json.NewDecoder(file); ; {
		var part Report
		if err := parts.Decode(&part); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return r, nil // a process that is killed can leave half a part
		} else if err != nil {
			return r, err
		}
		r.Add(part)
	}
}

// Add merges the next part into the report.
func (r *Report) Add(part Report) {
	if part.Started {
		r.Started, r.Faults = true, nil
	}
	r.Tests, r.Faults = append(r.Tests, part.Tests...), append(r.Faults, part.Faults...)
	r.Trace, r.Finished = append(r.Trace, part.Trace...), r.Finished || part.Finished
	if r.Exit == 0 && r.Invalid == "" {
		r.Exit, r.Invalid = part.Exit, part.Invalid
		r.Verdict = part.Verdict
	}
	if part.Coverage != nil {
		r.Coverage = part.Coverage
		r.Effective = part.Effective
	}
}
