package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/cmd/tapedeck-sim/internal/overlay"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

// testResult is the outcome of a process. Its Exit is a verdict of package sim.
type testResult struct {
	appreplay.Report
	// Why is the first line of the first failure.
	Why string
	// Hung means that the process exceeded its real time.
	Hung bool
	// Output lacks go test's progress lines and durations.
	Output string

	// finding is equal for runs that fail in the same way.
	finding string
	// repeatable is the part of the output that must be the same in every run.
	repeatable []string
}

var (
	message   = regexp.MustCompile(`(?m)^ +(\S+\.go:\d+): \s*(.*)`)
	crash     = regexp.MustCompile(`(?m)^(panic|fatal error): .*`)
	progress  = regexp.MustCompile(`(?m)^(=== .*|PASS|FAIL)\n`)
	durations = regexp.MustCompile(`(?m)^( *--- \w+: \S+) \(.*s\)$`)
	numbers   = regexp.MustCompile(`0x[0-9a-f]+|\d+`)
	skips     = regexp.MustCompile(`(?m)^ *--- SKIP: (\S+)`)
	seedTest  = regexp.MustCompile(`(?m)^=== RUN +\S+/seed=\d+$`)
)

func tidy(output string) string {
	return durations.ReplaceAllString(progress.ReplaceAllString(output, ""), "$1")
}

// Skipped reports whether the test passed without running to its end.
func (r *testResult) Skipped() bool { return r.Exit == sim.Passed && !r.Finished }

// SkippedEarly returns the tests that skipped themselves in Binary.List before they could call apptest.Run.
func (r *testResult) SkippedEarly() (names []string) {
	for _, match := range skips.FindAllStringSubmatch(r.Output, -1) {
		if !slices.Contains(r.Tests, match[1]) {
			names = append(names, match[1])
		}
	}
	return names
}

func (r *testResult) classify(output string, status int, killed bool) {
	r.Output = tidy(output)
	if at := seedTest.FindStringIndex(output); at != nil {
		beforeStacks, _, _ := strings.Cut(output[at[0]:], "\ngoroutine ")
		r.repeatable = strings.Split(tidy(beforeStacks), "\n")
	}
	beforeFailure, _, failed := strings.Cut(output, overlay.FailureMarker)
	panicked := crash.FindString(output)
	switch {
	case status == 0 && !failed:
		r.Exit = sim.Passed
		r.Verdict = sim.ExitName(sim.Passed)
	case killed || strings.HasPrefix(panicked, "panic: test timed out"):
		r.Exit, r.Hung = sim.LivenessBroken, true
		r.Verdict = appreplay.TimedOut
		r.explainHang()
	case panicked != "" && status != 1 && r.Exit == 0 || !failed:
		r.Exit, r.Why = sim.Crashed, cmp.Or(panicked, fmt.Sprint("the process ended with status ", status))
		r.Verdict = sim.ExitName(sim.Crashed)
		r.finding = numbers.ReplaceAllString(r.Why, "")
	default:
		r.Exit, r.Why = cmp.Or(r.Exit, sim.SafetyBroken), "the test failed"
		r.Verdict = cmp.Or(r.Verdict, appreplay.TestFailed)
		if all := message.FindAllStringSubmatch(beforeFailure, -1); len(all) > 0 {
			last := all[len(all)-1]
			r.finding, r.Why = last[1], last[1]+": "+last[2]
		}
	}
}

// explainHang reduces the stacks in the output to those that keep virtual time from passing.
func (r *testResult) explainHang() {
	before, rest, _ := strings.Cut(r.Output, "\ngoroutine ")
	var current, waiting []string
	for stack := range strings.SplitSeq("goroutine "+rest, "\n\n") {
		if header, _, _ := strings.Cut(stack, "\n"); strings.Contains(header, overlay.CurrentMarker) {
			current = append(current, stack)
		} else if strings.Contains(header, "synctest bubble") && !strings.Contains(header, "(durable)") {
			waiting = append(waiting, stack)
		}
	}
	r.Why = "the process exceeded --timeout in real time"
	if len(current) > 0 {
		r.Why, waiting = r.Why+": a goroutine spins, or the test is too long", current
	} else if len(waiting) > 0 {
		r.Why += ": a goroutine waits for something outside the test"
	}
	if len(waiting) > 0 {
		r.Output = before + "\n" + strings.TrimSpace(strings.Join(waiting, "\n\n")) + "\n"
	}
}

// FailsLike reports whether both runs failed at the same assertion, or with the same panic.
func (r *testResult) FailsLike(other *testResult) bool {
	return r.Exit != sim.Passed && r.Exit == other.Exit && r.Hung == other.Hung && r.finding == other.finding
}

// Difference returns the first lines in which two runs differ. It returns nil if they are the same.
func (r *testResult) Difference(other *testResult) []string {
	for _, pair := range [][2][]string{
		{r.Trace, other.Trace}, {r.repeatable, other.repeatable}, {{sim.ExitName(r.Exit)}, {sim.ExitName(other.Exit)}},
	} {
		if slices.Equal(pair[0], pair[1]) {
			continue
		}
		a, b := slices.Concat(pair[0], []string{"(nothing)"}), slices.Concat(pair[1], []string{"(nothing)"})
		for len(a) > 1 && len(b) > 1 && a[0] == b[0] {
			a, b = a[1:], b[1:]
		}
		return []string{strings.TrimSpace(a[0]), strings.TrimSpace(b[0])}
	}
	return nil
}
