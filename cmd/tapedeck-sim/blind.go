package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/sim"
)

// blindCommand measures the simulator on bugs whose author did not know it.
type blindCommand struct {
	Sample  string        `arg:"" type:"existingdir" help:"Directory of bug files, such as scenarios/blind/7."`
	CPU     time.Duration `default:"2m" help:"CPU time for each bug."`
	Workers int           `help:"Number of bugs tested in parallel (default: number of cores)."`
}

// blindResult is the outcome of one sweep with a bug.
type blindResult struct {
	seed int // 0: missed
	why  string
	cpu  time.Duration
	err  error
}

// readSample reads the bug files in a directory.
func readSample(dir string) (bugs []bug, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil || len(files) == 0 {
		return nil, errors.Join(fmt.Errorf("%s has no bug files", dir), err)
	}
	numbers := map[int]bool{}
	for _, path := range files {
		content, err := commandline.ReadTextFile(path)
		if err != nil {
			return nil, err
		}
		b, err := parseBug(path, content)
		if err != nil {
			return nil, err
		} else if numbers[b.number] {
			return nil, fmt.Errorf("%s repeats the bug number %d", path, b.number)
		}
		bugs, numbers[b.number] = append(bugs, b), true
	}
	return bugs, nil
}

// Run implements the command. A missed bug is a result, not a failure.
func (c *blindCommand) Run(out *output) error {
	if c.CPU <= 0 {
		return errors.New("--cpu must be positive")
	}
	bugs, err := readSample(c.Sample)
	if err != nil {
		return err
	}
	return inTree(func(root, temp string) error {
		if err := buildShared(root, temp, bugs); err != nil {
			return err
		}
		return c.report(out, bugs, c.sweepAll(out, root, temp, bugs))
	})
}

func (c *blindCommand) sweepAll(out *output, root, temp string, bugs []bug) []blindResult {
	workers := c.Workers
	if workers <= 0 {
		workers = runtime.GOMAXPROCS(0)
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	results, done, slots := make([]blindResult, len(bugs)), 0, make(chan struct{}, workers)
	defer commandline.ShowProgress(out.stderr, func() string {
		mu.Lock()
		defer mu.Unlock()
		return fmt.Sprintf("%d of %d bugs", done, len(bugs))
	})()
	for i := range bugs {
		slots <- struct{}{}
		wg.Go(func() {
			results[i] = c.sweep(root, temp, &bugs[i])
			mu.Lock()
			done++
			mu.Unlock()
			<-slots
		})
	}
	wg.Wait()
	return results
}

func (c *blindCommand) sweep(root, temp string, b *bug) (r blindResult) {
	binary, err := b.build(root, temp)
	if err != nil {
		return blindResult{err: err}
	}
	defer func() { _ = os.Remove(binary) }() // the temporary directory goes later in any case
	cmd := exec.Command(binary, "sweep", "--first", "--workers=1", "--suite=all", "--seeds=1..1000000000",
		"--cpu="+c.CPU.String())
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	printed, err := cmd.Output()
	if r.seed, r.why = firstVerdict(string(printed)); err != nil && r.seed == 0 {
		return blindResult{err: fmt.Errorf("%s: the sweep ended without a verdict: %w", b.path, err)}
	}
	r.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return r
}

// report counts a failing seed only if it passes without the bug.
func (c *blindCommand) report(out *output, bugs []bug, results []blindResult) (err error) {
	caught, cpu := 0, time.Duration(0)
	text := "| Bug | Mistake | Seed | Core-seconds | Check |\n| --- | --- | --- | --- | --- |\n"
	for i, r := range results {
		seed, check := "MISSED", ""
		if r.err != nil {
			err, seed = errors.Join(err, r.err), "ERROR"
		} else if r.seed > 0 {
			seed, check = fmt.Sprint(r.seed), checkerOf(r.why)
			unplanted := sweepCommand{seedFlags: seedFlags{Suite: allSuites}}
			if control, _ := unplanted.runSeed(uint64(r.seed)); control.Exit != sim.Passed {
				out.worsen(control.Exit)
				check = "FAILS WITHOUT THE BUG: " + check
			} else {
				caught++
			}
		}
		cpu += r.cpu
		text += fmt.Sprintf("| %d | %s | %s | %.0f | %s |\n", bugs[i].number, bugs[i].name, seed, r.cpu.Seconds(), check)
	}
	if err == nil {
		text += fmt.Sprintf("\ncaught    %d of %d in %.1f core-minutes: %.2f per core-minute\n", caught, len(bugs),
			cpu.Minutes(), float64(caught)/cpu.Minutes())
	}
	_, failed := fmt.Fprint(out, text)
	return errors.Join(err, failed)
}
