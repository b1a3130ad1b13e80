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
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/progress"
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
	Topic         []string      `placeholder:"NAME[:PARTITIONS]" help:"Topics to create first."`
	Subscription  []string      `placeholder:"TOPIC/NAME" help:"Subscriptions to create first."`
	Faults        []string      `placeholder:"KIND" help:"${exec_faults_help}"`
	ManualFaults  bool          `help:"${exec_manual_help}"`
	FaultInterval time.Duration `default:"2s" help:"Mean pause between two faults."`
	Timeout       time.Duration `default:"5m" help:"Time after which a seed's command is killed."`
	First         bool          `help:"Stop at the first failure."`
	Workers       int           `default:"1" help:"Number of seeds that run in parallel."`
	Out           string        `type:"path" placeholder:"DIR" help:"${test_out_help}"`

	from, to uint64
	plan     *appreplay.Plan // of Replay
	options  appexec.Options
}

// execSweep is the state of the exec command.
type execSweep struct {
	*execCommand

	mu                     sync.Mutex // guards the fields below
	out                    *output
	runs, failed, injected int
}

// Run implements the command.
func (c *execCommand) Run(out *output) error {
	if err := c.prepare(); err != nil {
		return err
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(100) // unlike the simulator's runs, these nodes last minutes
	}
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	out.printf("note      a seed fixes the faults, but not the timing, so a run does not replay exactly\n")
	s := &execSweep{execCommand: c, out: out}
	err := s.sweep(interrupted)
	if interrupted.Err() != nil {
		out.exit = interruptedExit
		out.printf("stopped   by a signal after %d seeds or files, %d failed; unfinished runs are discarded\n",
			s.runs, s.failed)
		return nil
	}
	if err != nil {
		return err
	}
	if s.injected == 0 && s.failed == 0 {
		out.worsen(sim.Undecided)
		out.printf("unused    no fault took effect: let the command run longer, or lower --fault-interval\n")
	}
	out.printf("swept     %d seeds or files, %d faults, %d failed: %s\n", s.runs, s.injected, s.failed,
		sim.ExitName(out.exit))
	return nil
}

func (c *execCommand) prepare() error {
	if c.FaultInterval <= 0 || c.Timeout <= 0 || c.Workers < 1 {
		return errors.New("--fault-interval, --timeout and --workers must be positive")
	}
	if slices.Contains(c.App, "") {
		return errors.New("--app needs a command")
	}
	c.options = appexec.Options{Command: c.Command, Apps: c.App, Faults: c.Faults, ManualFaults: c.ManualFaults,
		FaultInterval: c.FaultInterval, Timeout: c.Timeout}
	for _, text := range c.Topic {
		name, count, hasCount := strings.Cut(text, ":")
		partitions, err := strconv.ParseUint(count, 10, 32)
		if hasCount && (err != nil || partitions == 0) {
			return fmt.Errorf("--topic=%s is not of the form orders or orders:3", text)
		}
		c.options.Topics = append(c.options.Topics,
			&tapedeckv1.CreateTopicRequest{Name: name, Partitions: uint32(partitions)})
	}
	for _, text := range c.Subscription {
		topic, name, ok := strings.Cut(text, "/")
		if !ok {
			return fmt.Errorf("--subscription=%s is not of the form orders/mail", text)
		}
		c.options.Subscriptions = append(c.options.Subscriptions,
			&tapedeckv1.CreateSubscriptionRequest{Topic: topic, Name: name})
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
	stopProgress := progress.Show(s.out.stderr, func() string {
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
	result, err := appexec.Run(ctx, s.options, request)
	hasFailed := result.Exit != sim.Passed
	isOnlyRun := s.from == s.to
	if err != nil || (!hasFailed && !isOnlyRun) {
		_ = os.RemoveAll(request.Files)
	}
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs++
	s.injected += result.Injected
	if !hasFailed {
		if isOnlyRun {
			s.out.printf("%s", result.Output)
		}
		if len(result.Faults) < len(request.Plan.Faults) {
			s.out.printf("unused    %s ended after %d of its %d faults\n", name, len(result.Faults), len(request.Plan.Faults))
		}
		return nil
	}
	s.failed++
	s.out.worsen(result.Exit)
	s.out.printf("verdict   %s %s: %.200s\n", name, sim.ExitName(result.Exit), result.Why)
	if s.failed == 1 {
		s.out.printf("\n%s", result.Output)
	}
	plan := request.Plan
	if !request.Fixed {
		plan.Faults = result.Faults
		plan.Path = filepath.Join(request.Files, fileName+appreplay.Extension)
		if err := writePlan(plan, result.Why); err != nil {
			s.out.printf("unsaved   %v\n", err) // the verdict stands
			return nil
		}
		s.out.printf("written   %s\n", plan.Path)
	}
	if s.failed == 1 {
		s.out.printf("replay    %s\n\n", shellCommand(s.replayArguments(plan.Path)))
	}
	return nil
}

func (c *execCommand) replayArguments(path string) []string {
	words := []string{"tapedeck-sim", "exec", "--replay", path, "--timeout", c.Timeout.String()}
	for _, flag := range []struct {
		name   string
		values []string
	}{{"--topic", c.Topic}, {"--subscription", c.Subscription}, {"--app", c.App}} {
		for _, value := range flag.values {
			words = append(words, flag.name, value)
		}
	}
	if c.ManualFaults {
		words = append(words, "--manual-faults")
	}
	words = append(words, "--")
	return append(words, c.Command...)
}
