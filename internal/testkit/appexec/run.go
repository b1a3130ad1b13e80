package appexec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

const (
	// testHost is the name of the test command in reports.
	testHost = "test"
	// printedLines of the command's output are part of a result.
	printedLines = 30
)

// Options are the same for all seeds.
type Options struct {
	// Command is the test and its arguments. Each of Apps is a shell command.
	Command, Apps []string
	// Names has the names of the first Apps. The others are app1, app2 and so on, by their position.
	Names []string
	// Topics and Subscriptions are created before any process starts.
	Topics        []Topic
	Subscriptions []Subscription
	// Faults limits the kinds of faults. With ManualFaults, the test starts them.
	Faults                 []string
	ManualFaults           bool
	FaultInterval, Timeout time.Duration
	// FailOnExit fails a run in which a service ends without a fault.
	FailOnExit bool
	// Stream, if set, receives each line of the processes' output. Calls can overlap.
	Stream func(seed uint64, host, line string)
}

// Result is the outcome of a run. Its Exit is a verdict of package sim.
type Result struct {
	appreplay.Report
	// Why is the first line of the first failure.
	Why string
	// Output has the end of each process's output, the cluster's report, and the paths of the processes' logs.
	Output string
	// ServiceExits quotes the first exit of each service that has ended without a fault.
	ServiceExits string
}

// run is the state of one seed.
type run struct {
	Options
	proxy    *proxy
	env      []string
	logs     []*processLog // of all hosts
	testLog  *processLog
	services []*service
	// abort ends the run without a verdict, because it cannot work.
	abort context.CancelCauseFunc
}

// Run runs the request's seed or plan, and writes the logs and the timeline into the directory request.Files.
// An error means that the options, the plan or the machine allowed no verdict. If interrupted ends first, the
// verdict is [appreplay.Interrupted], and the files are complete.
func Run(interrupted context.Context, options Options, request appreplay.Request) (Result, error) {
	ctx, abort := context.WithCancelCause(interrupted)
	defer abort(nil)
	r := &run{Options: options, abort: abort}
	err := options.checkNames()
	if err != nil {
		return Result{}, fmt.Errorf("--name: %w", err)
	}
	if r.proxy, err = newProxy(); err != nil {
		return Result{}, err
	}
	defer r.proxy.close()
	if len(options.Apps) > 0 {
		if err := checkPeerLookup(r.proxy.listeners[0]); err != nil {
			return Result{}, fmt.Errorf("--app cannot tell a service's connections from those of the test: %w", err)
		}
	}
	scratch := filepath.Join(request.Files, "work")
	if err := os.Mkdir(scratch, 0o755); err != nil {
		return Result{}, err
	}
	r.env = append(environmentWithoutProxy(),
		"TAPEDECK_SERVER="+strings.Join(r.proxy.native, ","),
		"KAFKA_BOOTSTRAP_SERVERS="+strings.Join(r.proxy.kafka, ","),
		"PUBSUB_EMULATOR_HOST="+r.proxy.native[0],
		"TAPEDECK_SIM_DIR="+scratch,
		fmt.Sprint("TAPEDECK_SIM_SEED=", request.Plan.Seed))

	if err := r.openLogs(request); err != nil {
		return Result{}, errors.Join(err, r.closeLogs())
	}
	var result Result
	var reporting sync.Mutex
	request.OnReport = func(part appreplay.Report) {
		reporting.Lock()
		defer reporting.Unlock()
		result.Add(part)
	}
	var report tailBuffer
	failure := RunCluster(ClusterConfig{Request: &request, Native: r.proxy.native, Kafka: r.proxy.kafka,
		FaultInterval: options.FaultInterval, Timeout: options.Timeout, Output: &report,
		CrashPointsFirst: !options.ManualFaults, // a test that starts short periods of faults would get little else
	}, func(c Cluster) {
		if err := r.test(ctx, c); err != nil {
			abort(err)
		}
		if interrupted.Err() != nil {
			c.Fail(sim.Undecided, appreplay.Interrupted, "the run was stopped before its end")
		}
	})
	logErr := r.closeLogs()
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Cause(interrupted)) {
		return Result{}, cause
	}
	if result.Invalid != "" {
		return Result{}, fmt.Errorf("%s: invalid fault: %s", request.Plan.Path, result.Invalid)
	}
	if logErr != nil {
		_, _ = fmt.Fprintln(&report, "the logs are incomplete:", logErr)
	}
	if failure != "" {
		result.Exit = cmp.Or(result.Exit, sim.Undecided) // such as a file that cannot be written
		result.Why, _, _ = strings.Cut(printable(failure), "\n")
	}
	result.Verdict = cmp.Or(result.Verdict, sim.ExitName(result.Exit))
	r.describe(&result, report.String())
	return result, nil
}

// environmentWithoutProxy exempts the nodes and the control API from http_proxy. gRPC's C library, Python and curl
// would send even loopback requests there.
func environmentWithoutProxy() []string {
	env := os.Environ()
	for _, name := range []string{"no_proxy", "NO_PROXY"} {
		// Programs read one spelling or the other, so a new variable must not hide the user's.
		hosts := cmp.Or(os.Getenv(name), os.Getenv("no_proxy"), os.Getenv("NO_PROXY"))
		if hosts != "*" { // it is a wildcard only on its own
			hosts = strings.TrimPrefix(hosts+",127.0.0.1", ",")
		}
		env = append(env, name+"="+hosts)
	}
	return env
}

func (r *run) openLogs(request appreplay.Request) (err error) {
	open := func(host string) (*processLog, error) {
		var stream func(string)
		if r.Stream != nil {
			stream = func(line string) { r.Stream(request.Plan.Seed, host, line) }
		}
		log, err := newProcessLog(filepath.Join(request.Files, host+".log"), stream)
		if err == nil {
			r.logs = append(r.logs, log)
		}
		return log, err
	}
	for i, command := range r.Apps {
		s := &service{host: r.serviceName(i), command: command}
		if s.log, err = open(s.host); err != nil {
			return err
		}
		r.services = append(r.services, s)
	}
	r.testLog, err = open(testHost)
	return err
}

func (r *run) closeLogs() (err error) {
	for _, log := range r.logs {
		err = errors.Join(err, log.close())
	}
	return err
}

// describe sets the texts of a result.
func (r *run) describe(result *Result, clusterReport string) {
	var text strings.Builder
	quote := func(host string, log *processLog, lines int) {
		if output := log.tail.String(); output != "" {
			fmt.Fprintf(&text, "last output of %s:\n%s", host, lastLines(output, lines))
		}
	}
	quote("the command", r.testLog, printedLines)
	for _, s := range r.services {
		quote(s.host, s.log, serviceLines)
		result.ServiceExits += s.describeExits()
	}
	text.WriteString(result.ServiceExits + printable(clusterReport))
	for _, log := range r.logs {
		if log.err == nil { // or else the report has the error
			fmt.Fprintln(&text, "wrote", log.file.Name())
		}
	}
	result.Output = text.String()
}

// test starts the services and the faults, and runs the command.
func (r *run) test(ctx context.Context, c Cluster) error {
	if err := r.createResources(ctx, c); err != nil {
		return err
	}
	listener, err := listenLoopback()
	if err != nil {
		return err
	}
	r.env = append(r.env, "TAPEDECK_SIM_CONTROL=http://"+listener.Addr().String())
	r.proxy.serve(c.Context(), c.NewHost(testHost).Dial)
	for _, s := range r.services {
		c.Supervise(s.host, func(ctx context.Context, cfg client.Config) error {
			return r.runService(ctx, c, s, cfg.Dial)
		})
	}
	control := startControl(listener, c, r.Faults)
	defer control.close()

	err = c.CheckFaults(r.Faults)
	if err == nil && !r.ManualFaults {
		err = c.StartFaults(r.Faults)
	}
	if err != nil {
		return fmt.Errorf("--faults: %w", err)
	}
	return r.runCommand(ctx, c)
}

// runCommand runs the test command and judges its end.
func (r *run) runCommand(ctx context.Context, c Cluster) error {
	group, err := newProcessGroup()
	if err != nil {
		return err
	}
	defer group.close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(c.Context(), cancel)
	defer stop()

	err = runInGroup(ctx, group, r.Command, r.env, r.testLog)
	_, hasRun := errors.AsType[*exec.ExitError](err)
	switch {
	case ctx.Err() != nil: // the cluster has reported its timeout, or the run is aborted
	case hasRun:
		c.Fail(sim.SafetyBroken, appreplay.CommandFailed, "the command ended with "+err.Error())
	case err != nil:
		return err
	case r.proxy.connections.Load() == 0:
		c.Fail(sim.Undecided, sim.ExitName(sim.Undecided), "no process connected to a node; use the addresses in "+
			"TAPEDECK_SERVER, KAFKA_BOOTSTRAP_SERVERS or PUBSUB_EMULATOR_HOST")
	}
	return nil
}
