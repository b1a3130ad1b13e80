package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/cmd/tapedeck-sim/internal/overlay"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

func TestShrink(t *testing.T) {
	plan := appreplay.Plan{Seed: 1}
	for i := range 30 {
		plan.Faults = append(plan.Faults, appreplay.Fault{Kind: fmt.Sprint(i)})
	}
	has := func(p appreplay.Plan, i int) bool { return slices.Contains(p.Faults, plan.Faults[i]) }
	runs := 0
	fails := func(p appreplay.Plan) bool {
		runs++
		return has(p, 4) && has(p, 21) && (has(p, 9) || p.Seed == 3) // only seed 3 has the race without fault 9
	}
	if got := shrinkFaults(plan, 100, fails); len(got.Faults) != 2 || !fails(got) {
		t.Errorf("got %v after %d runs", got, runs)
	}
	runs = 0
	if got := shrinkFaults(plan, 5, fails); runs != 5 || !fails(got) {
		t.Errorf("with five tries, got %v after %d runs", got, runs)
	}
}

func classified(output string, status int) *testResult {
	r := new(testResult)
	r.classify("set up at "+fmt.Sprintf("%p", r)+"\n=== RUN   TestA/seed=1\n"+output, status, false)
	return r
}

func TestClassify(t *testing.T) {
	const failure = "    a_test.go:3: a log line\n    a_test.go:9: 4 charges\n" + overlay.FailureMarker + "\n"
	for _, c := range []struct {
		output       string
		status, exit int
		why          string
	}{
		{"--- PASS: TestA (0.10s)\n", 0, sim.Passed, ""},
		{failure + "    a_test.go:12: later\n", 1, sim.SafetyBroken, "a_test.go:9: 4 charges"},
		{failure, 0, sim.SafetyBroken, "a_test.go:9"}, // TestMain ignores the result
		{"panic: index 3\n\ngoroutine 7\n", 2, sim.Crashed, "panic: index 3"},
		{"log.Fatal\n", 1, sim.Crashed, "status 1"},
		{"panic: test timed out\n\ngoroutine 7 [runnable" + overlay.CurrentMarker + "]:\n", 2, sim.LivenessBroken, "spins"},
	} {
		if r := classified(c.output, c.status); r.Exit != c.exit || !strings.Contains(r.Why, c.why) {
			t.Errorf("%q: got %d, %q", c.output, r.Exit, r.Why)
		}
	}
	a, b := classified(failure+"--- FAIL: A (0.1s)\n", 1), classified(failure+"--- FAIL: A (0.2s)\n", 1)
	moved := classified(strings.Replace(failure, ":9", ":10", 1), 1)
	other := classified(strings.Replace(failure, "4", "5", 1), 1)
	if a.Difference(b) != nil || a.FailsLike(moved) || !a.FailsLike(other) ||
		!slices.Equal(a.Difference(other), []string{"a_test.go:9: 4 charges", "a_test.go:9: 5 charges"}) {
		t.Errorf("the differences are %q and %q", a.Difference(b), a.Difference(other))
	}
}

func TestOutputIsBounded(t *testing.T) {
	var o boundedOutput
	for _, text := range []string{"first", strings.Repeat(".", 3*keptBytes), "last"} {
		_, _ = o.Write([]byte(text))
	}
	if s := o.String(); len(s) > 2*keptBytes+100 || !strings.HasPrefix(s, "first") || !strings.HasSuffix(s, "last") {
		t.Errorf("kept %d bytes", len(s))
	}
}
