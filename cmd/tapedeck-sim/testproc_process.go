package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/cmd/tapedeck-sim/internal/overlay"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
)

// The code in testproc*.go runs one seed of an apptest test in a process of its own, classifies and compares
// such runs, and shrinks their faults. The test binary must come from package overlay.

const (
	// keptBytes of a process's output are kept, from both its beginning and its end.
	keptBytes = 4 << 20
	// killAfter is the time that a process gets to print its stacks after its timeout.
	killAfter = 10 * time.Second
)

// errInvalidPlan means that a plan's faults do not fit its test.
var errInvalidPlan = errors.New("invalid fault")

// testBinary is a package's test binary. It is safe for concurrent use.
type testBinary struct {
	Path string
	Dir  string // of the package
	Temp string // holds a directory per running process
	Args []string
	// Timeout limits the real time of a process.
	Timeout time.Duration
}

// List runs the tests that match a pattern up to their call of apptest.Run. The result names those that call it.
func (b *testBinary) List(ctx context.Context, pattern string) (testResult, error) {
	return b.start(ctx, pattern, appreplay.Request{List: true}, []string{"GOMAXPROCS=1"})
}

// Run runs the test of the request's plan.
func (b *testBinary) Run(ctx context.Context, request appreplay.Request) (testResult, error) {
	r, err := b.start(ctx, appreplay.Pattern(request.Plan.Test), request, overlay.Environment(request.Plan.Seed))
	if err == nil && r.Invalid != "" {
		err = fmt.Errorf("%s: %w: %s", request.Plan.Path, errInvalidPlan, r.Invalid)
	}
	return r, err
}

func (b *testBinary) start(ctx context.Context, pattern string, request appreplay.Request, env []string) (testResult,
	error) {
	dir, err := os.MkdirTemp(b.Temp, "run-")
	if err != nil {
		return testResult{}, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	variable, err := request.Send(dir)
	if err != nil {
		return testResult{}, err
	}
	limited, cancel := context.WithTimeout(ctx, b.Timeout+killAfter)
	defer cancel()
	cmd := exec.CommandContext(limited, b.Path, slices.Concat([]string{"-test.v", "-test.parallel=1",
		"-test.paniconexit0", "-test.timeout=" + b.Timeout.String(), "-test.run=" + pattern}, b.Args)...)
	// Processes draw the same names for temporary files, so each gets its own directory.
	cmd.Env = slices.Concat([]string{"GOGC=400"}, os.Environ(), env,
		[]string{variable, "TMPDIR=" + dir, "PWD=" + b.Dir, "TZ=UTC"})
	var output boundedOutput
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = b.Dir, &output, &output, time.Second
	if err := cmd.Run(); cmd.ProcessState == nil || ctx.Err() != nil {
		return testResult{}, errors.Join(err, ctx.Err())
	}
	report, err := appreplay.ReadReport(dir)
	for i, line := range report.Trace {
		report.Trace[i] = strings.ReplaceAll(line, dir, "$TMPDIR")
	}
	r := testResult{Report: report}
	r.classify(strings.ReplaceAll(output.String(), dir, "$TMPDIR"), cmd.ProcessState.ExitCode(), limited.Err() != nil)
	return r, err
}

// boundedOutput drops the middle of a long output.
type boundedOutput struct {
	head, tail []byte
	dropped    bool
}

func (o *boundedOutput) Write(p []byte) (int, error) {
	n := min(len(p), keptBytes-len(o.head))
	o.head, o.tail = append(o.head, p[:n]...), append(o.tail, p[n:]...)
	if extra := len(o.tail) - keptBytes; extra > 0 {
		o.tail, o.dropped = o.tail[extra:], true
	}
	return len(p), nil
}

func (o *boundedOutput) String() string {
	if o.dropped {
		return string(o.head) + "\n[output omitted]\n" + string(o.tail)
	}
	return string(o.head) + string(o.tail)
}
