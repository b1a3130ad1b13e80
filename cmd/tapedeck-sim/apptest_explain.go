package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

const maxPrintedLines = 200

const nondeterminismCauses = `          The usual causes are real sockets, files, databases or processes;
          state left by an earlier run; goroutines or times from outside apptest.Run; printed addresses;
          finalizers; and ranging over a sync.Map with pointer keys.
`

// explain shrinks a failure if it can, and prints and saves the result.
func (s *testSweep) explain(ctx context.Context, r *testRun) error {
	s.out.printf("\n")
	defer s.out.printf("\n")
	if r.difference != nil {
		s.out.printf("differs   two runs of %s first differ here:\n          1: %.400s\n          2: %.400s\n%s",
			r.name(), r.difference[0], r.difference[1], nondeterminismCauses)
	}
	if r.Hung {
		s.out.printf("%sstopped   no further seeds of %s were started\n", r.Output, r.request.Plan.Test)
		s.printReplay(r.request)
		return nil
	}
	var err error
	request := r.request
	if r.hasFailed() && r.difference == nil && !request.Fixed && r.Started {
		request, err = s.shrink(ctx, r)
	}
	if err == nil {
		err = s.save(ctx, r, request)
	}
	if err == nil || r.Exit == sim.Passed {
		return err
	}
	s.out.printf("unsaved   %v\n", err) // the verdict stands
	s.printReplay(r.request)
	return ctx.Err()
}

// shrink returns a request with fewer faults that fails in the same way, or else the run's own.
func (s *testSweep) shrink(ctx context.Context, r *testRun) (request appreplay.Request, err error) {
	defer commandline.ProgressLabel(s.out.stderr, "shrinking "+r.name())()
	runs := 0
	fails := func(plan appreplay.Plan) bool {
		if err != nil {
			return false
		}
		runs++
		result, failure := s.binary.Run(ctx, appreplay.Request{Plan: plan, Fixed: true})
		if !errors.Is(failure, errInvalidPlan) { // without some faults, a target may not exist yet
			err = failure
		}
		return failure == nil && result.FailsLike(&r.testResult)
	}
	plan := r.request.Plan
	if plan.Faults = r.Faults; !fails(plan) {
		s.out.printf("shrunk    nothing: %s does not fail in the same way when its faults come from a file\n", r.name())
		return r.request, err
	}
	plan = shrinkFaults(plan, s.Tries, fails)
	s.out.printf("shrunk    %s from %d faults to %d in %d runs\n", r.name(), len(r.Faults), len(plan.Faults), runs)
	return appreplay.Request{Plan: plan, Fixed: true}, err
}

// save runs the request once more, for its output and files.
func (s *testSweep) save(ctx context.Context, r *testRun, request appreplay.Request) (err error) {
	name := fmt.Sprintf("%.100s", regexp.MustCompile(`\W+`).ReplaceAllString(r.name(), "-"))
	if request.Files, err = newArtifactsDir(s.Out, name); err != nil {
		return err
	}
	result, err := s.binary.Run(ctx, request)
	if err != nil {
		return err
	}
	if _, why, ok := strings.Cut(result.Output, "cannot write "+request.Files); ok {
		why, _, _ = strings.Cut(why, "\n")
		return fmt.Errorf("cannot write %s%s", request.Files, why)
	}
	if r.Exit != result.Exit || r.Exit != sim.Passed && !result.FailsLike(&r.testResult) {
		s.out.worsenAs(result.Exit, result.Verdict)
		s.out.printf("%sdiffers   another run, with the files in %s, ended as %s %s\n", r.Output, request.Files,
			result.Verdict, result.Why)
		s.printReplay(r.request)
		return nil
	}
	if err := s.printOutput(result.Output, request.Files); err != nil {
		return err
	}
	if request.Fixed && request.Plan.Path == "" {
		request.Plan.Path = filepath.Join(request.Files, name+appreplay.Extension)
		if err := writePlan(request.Plan.AsObserved(result.Report), result.Why); err != nil {
			return err
		}
		s.out.printf("written   %s\n          Copy it to %s to keep it as a regression test.\n", request.Plan.Path,
			filepath.Join(s.pkg.dir, "testdata"))
	}
	s.printReplay(request)
	return nil
}

// printOutput prints the beginning of a long output, and writes all of it into dir.
func (s *testSweep) printOutput(text, dir string) error {
	lines := strings.SplitAfter(text, "\n")
	if len(lines) <= maxPrintedLines {
		s.out.printf("%s", text)
		return nil
	}
	path := filepath.Join(dir, "output.txt")
	s.out.printf("%somitted   the remaining lines of %s\n", strings.Join(lines[:maxPrintedLines], ""), path)
	return os.WriteFile(path, []byte(text), 0o644)
}

func (s *testSweep) printReplay(request appreplay.Request) {
	words := []string{"tapedeck-sim", "test", s.pkg.path, "--replay", request.Plan.Path}
	if !request.Fixed {
		words = append(words[:3], "--run", appreplay.Pattern(request.Plan.Test), "--seeds", fmt.Sprint(request.Plan.Seed))
	}
	for _, flag := range [][]string{{"--tags", s.Tags}, {"--bug", s.Bug}, append([]string{"--"}, s.Arg...)} {
		if len(flag) > 1 && flag[1] != "" {
			words = append(words, flag...)
		}
	}
	s.out.printf("replay    %s\n", shellCommand(words))
}

// shellCommand joins words, and quotes those that a POSIX shell would change.
func shellCommand(words []string) string {
	quoted := slices.Clone(words)
	for i, word := range words {
		if !regexp.MustCompile(`^[\w./=,:-]+$`).MatchString(word) {
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// newArtifactsDir creates the directory for the files of a run. out is the value of --out.
func newArtifactsDir(out, name string) (string, error) {
	parent, err := filepath.Abs(cmp.Or(out, os.Getenv("TAPEDECK_ARTIFACTS"), os.TempDir()))
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return "", err
	}
	return os.MkdirTemp(parent, "tapedeck-"+name+"-")
}

// writePlan writes a fault file that begins with the failure that it caused.
func writePlan(plan appreplay.Plan, why string) error {
	return os.WriteFile(plan.Path, fmt.Appendf(nil, "# %.200s\n%s", why, plan), 0o644)
}
