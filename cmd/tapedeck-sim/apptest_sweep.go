package main

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"iter"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

// testSweep is the state of the test command.
type testSweep struct {
	*testCommand
	out    *output
	report *ciReport
	pkg    testPackage
	binary *testBinary

	untested bool // a package ran no test, although --run excludes none

	mu                             sync.Mutex // guards out and the fields below while workers run
	runs, failed, skipped, differs int
	histories                      map[uint64]bool // hashes of the traces
}

// testRun is a seed or fault file with its result.
type testRun struct {
	testResult
	request    appreplay.Request
	index      int      // in the order of the test's runs
	difference []string // between two repetitions
	took       time.Duration
}

func (r *testRun) name() string {
	if plan := r.request.Plan; plan.Path != "" {
		return plan.Test + " " + filepath.Base(plan.Path)
	}
	return fmt.Sprintf("%s seed %d", r.request.Plan.Test, r.request.Plan.Seed)
}

func (r *testRun) hasFailed() bool { return r.Exit != sim.Passed && r.Exit != sim.Undecided }

// isShownBefore prefers a failure to an undecided run, and then the earlier run.
func (r *testRun) isShownBefore(other *testRun) bool {
	if r.hasFailed() != other.hasFailed() {
		return r.hasFailed()
	}
	return r.index < other.index
}

func (r *testRun) reportCase(pkg string) reportCase {
	c := reportCase{Suite: pkg, Name: r.name(), Seed: r.request.Plan.Seed, Verdict: r.Verdict, Exit: r.Exit,
		Reason: r.Why, Seconds: r.took.Seconds(), Coverage: r.Coverage}
	switch {
	case r.Exit != sim.Passed:
		c.Output = r.Output
	case r.difference != nil:
		c.Exit = sim.Undecided
		c.Verdict = sim.ExitName(sim.Undecided)
		c.Reason = "it does not replay exactly"
		c.Output = strings.Join(r.difference, "\n")
	case r.Skipped():
		c.Verdict = skippedCase
	}
	return c
}

// runPackage finds the tests that call apptest.Run and runs each of them.
func (s *testSweep) runPackage(ctx context.Context) error {
	listed, err := s.binary.List(ctx, s.Tests)
	if err != nil {
		return err
	}
	if strings.Contains(listed.Output, "flag provided but not defined") {
		line, _, _ := strings.Cut(listed.Output, "\n")
		return fmt.Errorf("%s: %s", s.pkg.path, line)
	}
	if listed.Exit != sim.Passed {
		s.out.worsenAs(listed.Exit, listed.Verdict)
		s.report.Add(reportCase{Suite: s.pkg.path, Name: "outside apptest.Run", Verdict: listed.Verdict,
			Exit: listed.Exit, Reason: listed.Why, Output: listed.Output})
		s.out.printf("verdict   %s outside apptest.Run: %s\n%s", listed.Verdict, listed.Why, listed.Output)
	}
	for _, test := range listed.SkippedEarly() { // it may have nothing to do with apptest
		s.skipped++
		s.out.printf("skipped   %s, before any call of apptest.Run\n", test)
	}
	if len(listed.Tests) == 0 {
		s.untested = s.untested || s.Tests == ""
		s.out.printf("untested  no test of %s has called apptest.Run\n", s.pkg.path)
	}
	saved, err := appreplay.Saved(s.pkg.dir)
	if err != nil {
		return err
	}
	for _, plan := range saved {
		if s.Tests == "" && !slices.Contains(listed.Tests, plan.Test) {
			s.out.worsen(sim.Undecided)
			s.out.printf("unused    %s: no test %s has called apptest.Run\n", plan.Path, plan.Test)
		}
	}
	for _, test := range listed.Tests {
		if s.plan != nil && s.plan.Test != test {
			continue
		}
		shown, err := s.sweep(ctx, test, saved)
		if err == nil && shown != nil {
			err = s.explain(ctx, shown)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// single reports whether the command line asks for one run per test.
func (s *testSweep) single() bool { return s.from == s.to }

// requests yields a test's saved fault files and then its seeds.
func (s *testSweep) requests(test string, saved []appreplay.Plan) iter.Seq[appreplay.Request] {
	return func(yield func(appreplay.Request) bool) {
		if s.plan != nil {
			yield(appreplay.Request{Plan: *s.plan, Fixed: true})
			return
		}
		for _, plan := range saved {
			if plan.Test == test && !s.single() && !yield(appreplay.Request{Plan: plan, Fixed: true}) {
				return
			}
		}
		for seed := s.from; yield(appreplay.Request{Plan: appreplay.Plan{Test: test, Seed: seed}}) && seed < s.to; {
			seed++
		}
	}
}

// sweep runs a test's requests in parallel. It returns the first run that went wrong, or the only run.
func (s *testSweep) sweep(ctx context.Context, test string, saved []appreplay.Plan) (shown *testRun, err error) {
	status := test
	var done, failed, skipped int
	var stop bool
	defer commandline.ShowProgress(s.out.stderr, func() string {
		s.mu.Lock()
		defer s.mu.Unlock()
		return status
	})()
	finish := func(r *testRun, failure error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if err = cmp.Or(err, failure); err != nil {
			return
		}
		bad := s.count(r)
		if done++; bad {
			failed++
		} else if r.Skipped() {
			skipped++
		}
		if (bad || s.single()) && (shown == nil || r.isShownBefore(shown)) {
			shown = r
		}
		stop = stop || r.Hung || (bad && s.First && r.Exit != sim.Undecided)
		status = fmt.Sprintf("%s: %d runs done (seeds %s), %d failed", test, done, s.Seeds, failed)
	}
	var workers sync.WaitGroup
	slots, index := make(chan struct{}, cmp.Or(s.Workers, runtime.GOMAXPROCS(0))), 0
	for request := range s.requests(test, saved) {
		slots <- struct{}{}
		s.mu.Lock()
		over := stop || err != nil
		s.mu.Unlock()
		if over {
			break
		}
		r := &testRun{request: request, index: index}
		index++
		workers.Go(func() {
			start := time.Now()
			err := s.repeat(ctx, r)
			r.took = time.Since(start)
			finish(r, err)
			<-slots
		})
	}
	workers.Wait()
	if err == nil && skipped == done {
		s.out.worsen(sim.Undecided)
		s.out.printf("skipped   every run of %s\n", test)
	}
	return shown, err
}

// repeat runs a request as often as asked, and at least twice if it fails.
func (s *testSweep) repeat(ctx context.Context, r *testRun) (err error) {
	if r.testResult, err = s.binary.Run(ctx, r.request); err != nil {
		return err
	}
	for n := 1; (n < s.Repeat || n == 1 && r.Exit != sim.Passed) && !r.Hung && r.difference == nil; n++ {
		again, err := s.binary.Run(ctx, r.request)
		if err != nil {
			return err
		}
		if !again.Hung { // real time is not expected to repeat
			r.difference = r.Difference(&again)
		}
		if r.Exit == sim.Passed || again.Hung {
			r.testResult = again
		}
	}
	return nil
}

// count adds a run to the totals, and reports whether it failed or was not repeatable. It requires s.mu.
func (s *testSweep) count(r *testRun) (bad bool) {
	s.runs++
	s.report.Add(r.reportCase(s.pkg.path))
	if r.Skipped() {
		s.skipped++
	} else if len(r.Trace) > 0 {
		hash := fnv.New64a()
		_, _ = fmt.Fprint(hash, r.Trace)
		s.histories[hash.Sum64()] = true
	}
	if r.Exit != sim.Passed {
		s.failed++
		s.out.worsenAs(r.Exit, r.Verdict)
		s.out.printf("verdict   %s %s: %.200s\n", r.name(), r.Verdict, r.Why)
	}
	if r.difference != nil {
		s.differs++
		s.out.worsen(sim.Undecided)
		s.out.printf("differs   %s does not replay exactly\n", r.name())
	}
	return r.Exit != sim.Passed || r.difference != nil
}

func (s *testSweep) printSummary() {
	if s.untested {
		s.out.worsen(sim.Undecided)
	}
	if s.Repeat > 1 || s.failed > 0 {
		s.out.printf("repeated  %d distinct histories; %d seeds or files did not replay exactly\n",
			len(s.histories), s.differs)
	}
	s.out.printf("swept     %d seeds or files, %d failed, %d skipped: %s\n", s.runs, s.failed, s.skipped,
		s.out.verdictName())
}

func (o *output) printf(format string, args ...any) { _, _ = fmt.Fprintf(o, format, args...) }
