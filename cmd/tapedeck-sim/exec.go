package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/internal/testkit/appexec"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
	_ "github.com/tapedeck/tapedeck/sim/apptest" // sets appexec.RunCluster
)

const (
	// execTest is the test's name in the fault files of the exec command.
	execTest         = "exec"
	defaultExecSeeds = "1..5"
)

// execCommand runs a program against real nodes under faults, in real time.
type execCommand struct {
	Command       []string      `arg:"" help:"${exec_command_help}"`
	Seeds         string        `xor:"runs" placeholder:"FROM..TO" help:"Range of seeds (default: 1..5)."`
	Replay        string        `xor:"runs" type:"path" placeholder:"FILE" help:"Inject only the faults of this file."`
	App           []string      `sep:"none" placeholder:"COMMAND" help:"${exec_app_help}"`
	Name          []string      `help:"Names of the services, in the order of --app (default: app1, app2 and so on)."`
	Topic         []string      `placeholder:"NAME[:PARTITIONS]" help:"Topics to create first, by native or Pub/Sub name."`
	Subscription  []string      `placeholder:"TOPIC/NAME" help:"${exec_subscription_help}"`
	Faults        []string      `placeholder:"KIND" help:"${exec_faults_help}"`
	ManualFaults  bool          `help:"${exec_manual_help}"`
	FaultInterval time.Duration `default:"2s" help:"Mean pause between two faults."`
	Timeout       time.Duration `default:"5m" help:"Time after which a seed's command is killed."`
	FailOnExit    bool          `help:"Fail a seed in which a service ends without a fault."`
	StreamLogs    bool          `help:"Copy the output of all processes to standard error as it appears."`
	First         bool          `help:"Stop at the first failure."`
	Workers       int           `default:"1" help:"Number of seeds that run in parallel."`
	Out           string        `type:"path" placeholder:"DIR" help:"${test_out_help}"`
	Reports       reportFlags   `embed:""`

	from, to uint64
	plan     *appreplay.Plan // of Replay
	options  appexec.Options
}

// execSweep is the state of the exec command.
type execSweep struct {
	*execCommand

	mu                                sync.Mutex // guards the fields below
	out                               *output
	report                            *ciReport
	runs, failed, undecided, injected int
	hasQuotedExits                    bool
}

// Run implements the command.
func (c *execCommand) Run(out *output) error {
	return c.Reports.withReports(out, func(report *ciReport) error { return c.run(out, report) })
}

func (c *execCommand) run(out *output, report *ciReport) error {
	if err := c.prepare(); err != nil {
		return err
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(100) // unlike the simulator's runs, these nodes last minutes
	}
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	context.AfterFunc(interrupted, stop) // a second signal ends the process at once
	out.printf("note      a seed fixes the faults, but not the timing, so a run does not replay exactly\n")
	s := &execSweep{execCommand: c, out: out, report: report}
	if c.StreamLogs {
		c.options.Stream = s.streamLine
	}
	err := s.sweep(interrupted)
	if interrupted.Err() != nil {
		out.exit = interruptedExit
		out.printf("stopped   by a signal after %d seeds or files, %d failed\n", s.runs, s.failed)
		return nil
	}
	if err != nil {
		return err
	}
	if s.undecided > 0 {
		out.printf("undecided %d of %d seeds or files\n", s.undecided, s.runs)
	}
	out.printf("swept     %d seeds or files, %d faults, %d failed: %s\n", s.runs, s.injected, s.failed,
		out.verdictName())
	return nil
}

func (c *execCommand) prepare() error {
	if c.FaultInterval <= 0 || c.Timeout <= 0 || c.Workers < 1 {
		return errors.New("--fault-interval, --timeout and --workers must be positive")
	}
	if slices.Contains(c.App, "") {
		return errors.New("--app needs a command")
	}
	c.options = appexec.Options{Command: c.Command, Apps: c.App, Names: c.Name, Faults: c.Faults,
		ManualFaults: c.ManualFaults, FaultInterval: c.FaultInterval, Timeout: c.Timeout, FailOnExit: c.FailOnExit}
	for _, text := range c.Topic {
		topic, err := parseExecTopic(text)
		if err != nil {
			return err
		}
		c.options.Topics = append(c.options.Topics, topic)
	}
	for _, text := range c.Subscription {
		subscription, err := parseExecSubscription(text, c.options.Topics)
		if err != nil {
			return err
		}
		c.options.Subscriptions = append(c.options.Subscriptions, subscription)
	}
	if c.Replay != "" {
		return c.readPlan()
	}
	if c.Seeds == "" {
		c.Seeds = defaultExecSeeds
	}
	var err error
	c.from, c.to, err = parseSeeds(c.Seeds)
	return err
}

func (c *execCommand) readPlan() error {
	if len(c.Faults) > 0 {
		return errors.New("--replay cannot be combined with --faults: the file names its faults")
	}
	plan, err := appreplay.ReadPlan(c.Replay)
	if err != nil {
		return err
	}
	if plan.Test != execTest {
		return fmt.Errorf("%s is for the Go test %s: run it with tapedeck-sim test", c.Replay, plan.Test)
	}
	c.plan = &plan
	c.from = plan.Seed
	c.to = plan.Seed
	return nil
}

// sweep runs the seeds, and ends all runs at the first one that cannot give a verdict.
func (s *execSweep) sweep(ctx context.Context) error {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	stopProgress := commandline.ShowProgress(s.out.stderr, func() string {
		s.mu.Lock()
		defer s.mu.Unlock()
		return fmt.Sprintf("exec: %d runs done, %d failed", s.runs, s.failed)
	})
	defer stopProgress()
	var workers sync.WaitGroup
	slots := make(chan struct{}, s.Workers)
	for seed := s.from; ; seed++ {
		slots <- struct{}{}
		if ctx.Err() != nil || s.stopsEarly() {
			break
		}
		workers.Go(func() {
			if err := s.runSeed(ctx, seed); err != nil {
				abort(err)
			}
			<-slots
		})
		if seed == s.to {
			break
		}
	}
	workers.Wait()
	return context.Cause(ctx)
}

func (s *execSweep) stopsEarly() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.First && s.failed > 0
}

func (s *execSweep) runSeed(ctx context.Context, seed uint64) error {
	request := appreplay.Request{Plan: appreplay.Plan{Test: execTest, Seed: seed}}
	name := fmt.Sprint("seed ", seed)
	if s.plan != nil {
		request = appreplay.Request{Plan: *s.plan, Fixed: true}
		name = filepath.Base(s.plan.Path)
	}
	fileName := fmt.Sprint("exec-seed-", seed)
	var err error
	if request.Files, err = newArtifactsDir(s.Out, fileName); err != nil {
		return err
	}
	start := time.Now()
	result, err := appexec.Run(ctx, s.options, request)
	isOnlyRun := s.from == s.to
	keepsFiles := err == nil && (result.Exit != sim.Passed || result.ServiceExits != "" || isOnlyRun)
	if !keepsFiles {
		_ = os.RemoveAll(request.Files)
		request.Files = ""
	}
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.count(name, request, result, time.Since(start))
	s.printSeed(name, result)
	switch {
	case result.Verdict == appreplay.Interrupted:
		s.out.printf("%s", result.Output)
	case result.Exit == sim.Passed || result.Exit == sim.Undecided:
		s.printWithoutFailure(request, result)
	default:
		s.printFailure(request, result, fileName)
	}
	return nil
}

// count adds a run to the totals and the reports. It requires s.mu.
func (s *execSweep) count(name string, request appreplay.Request, result appexec.Result, took time.Duration) {
	entry := reportCase{Suite: execTest, Name: name, Seed: request.Plan.Seed, Verdict: result.Verdict,
		Exit: result.Exit, Reason: result.Why, Seconds: took.Seconds(), Coverage: result.Coverage, Files: request.Files}
	if request.Files != "" {
		entry.Output = result.Output
	}
	if result.Verdict == appreplay.Interrupted {
		entry.Exit = interruptedExit
		s.report.Add(entry)
		return
	}
	s.report.Add(entry)
	s.runs++
	s.out.worsenAs(result.Exit, result.Verdict)
	if result.Coverage != nil {
		s.injected += result.Coverage.Faults
	}
	if result.Exit == sim.Undecided {
		s.undecided++
	} else if result.Exit != sim.Passed {
		s.failed++
	}
}

// printSeed prints the line that ends each run.
func (s *execSweep) printSeed(name string, result appexec.Result) {
	var parts []string
	if result.Why != "" {
		parts = append(parts, fmt.Sprintf("%.200s", result.Why))
	}
	if coverage := result.Coverage; coverage != nil {
		parts = append(parts, coverage.String())
	}
	s.out.printf("verdict   %s %s: %s\n", name, result.Verdict, strings.Join(parts, "; "))
}

// printWithoutFailure prints what else is worth knowing about a run that has passed or is undecided.
func (s *execSweep) printWithoutFailure(request appreplay.Request, result appexec.Result) {
	isFirstUndecided := result.Exit == sim.Undecided && s.undecided == 1
	switch {
	case s.from == s.to || isFirstUndecided:
		s.out.printf("%s", result.Output)
	case request.Files != "":
		if result.ServiceExits != "" && !s.hasQuotedExits {
			s.hasQuotedExits = true
			s.out.printf("%s", result.ServiceExits)
		}
		s.out.printf("kept      %s\n", request.Files)
	}
}

// printFailure saves a failure's faults. Only the first failure gets the full report.
func (s *execSweep) printFailure(request appreplay.Request, result appexec.Result, fileName string) {
	if s.failed == 1 {
		s.out.printf("\n%s", result.Output)
	}
	plan := request.Plan
	if !request.Fixed {
		plan.Faults = result.Faults
		plan.Path = filepath.Join(request.Files, fileName+appreplay.Extension)
		if err := writePlan(plan.AsObserved(result.Report), result.Why); err != nil {
			s.out.printf("unsaved   %v\n", err) // the verdict stands
			return
		}
		s.out.printf("written   %s\n", plan.Path)
	}
	if s.failed == 1 {
		s.out.printf("replay    %s\n\n", shellCommand(s.replayArguments(plan.Path)))
	}
}

func (s *execSweep) streamLine(seed uint64, host, line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = fmt.Fprintf(s.out.stderr, "seed %d %s | %s\n", seed, host, line)
}

func (c *execCommand) replayArguments(path string) []string {
	words := []string{"tapedeck-sim", "exec", "--replay", path, "--timeout", c.Timeout.String()}
	for _, flag := range []struct {
		name   string
		values []string
	}{{"--topic", c.Topic}, {"--subscription", c.Subscription}, {"--app", c.App}, {"--name", c.Name}} {
		for _, value := range flag.values {
			words = append(words, flag.name, value)
		}
	}
	if c.ManualFaults {
		words = append(words, "--manual-faults")
	}
	if c.FailOnExit {
		words = append(words, "--fail-on-exit")
	}
	words = append(words, "--")
	return append(words, c.Command...)
}
