package appexec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

const (
	// testHost is the name of the test command in reports. Services are app1, app2 and so on.
	testHost = "test"
	// printedLines of the command's output are part of a result.
	printedLines     = 30
	printedLineBytes = 2000
	// A shell exits with these codes if it cannot execute or find a command.
	shellCannotExecute, shellNotFound = 126, 127
)

// Options are the same for all seeds.
type Options struct {
	// Command is the test and its arguments. Each of Apps is a shell command.
	Command, Apps []string
	// Topics and Subscriptions are created before any process starts.
	Topics        []*tapedeckv1.CreateTopicRequest
	Subscriptions []*tapedeckv1.CreateSubscriptionRequest
	// Faults limits the kinds of faults. With ManualFaults, the test starts them.
	Faults                 []string
	ManualFaults           bool
	FaultInterval, Timeout time.Duration
}

// Result is the outcome of a run. Its Exit is a verdict of package sim.
type Result struct {
	appreplay.Report
	// Why is the first line of the first failure.
	Why string
	// Output has the end of the command's output, the cluster's report, and the paths of the processes' logs.
	Output string
	// Injected counts the faults that took effect.
	Injected int
}

// run is the state of one seed.
type run struct {
	Options
	proxy    *proxy
	env      []string
	outputs  map[string]*tailBuffer // by host
	injected int
	// abort ends the run without a verdict, because it cannot work.
	abort context.CancelCauseFunc
}

// Run runs the request's seed or plan, and writes the logs and the timeline into the directory request.Files.
// An error means that the options, the plan or the machine allowed no verdict.
func Run(ctx context.Context, options Options, request appreplay.Request) (Result, error) {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	r := &run{Options: options, abort: abort, outputs: map[string]*tailBuffer{testHost: {}}}
	var err error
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
	r.env = append(os.Environ(),
		"TAPEDECK_SERVER="+strings.Join(r.proxy.native, ","),
		"KAFKA_BOOTSTRAP_SERVERS="+strings.Join(r.proxy.kafka, ","),
		"PUBSUB_EMULATOR_HOST="+r.proxy.native[0],
		"TAPEDECK_SIM_DIR="+scratch,
		fmt.Sprint("TAPEDECK_SIM_SEED=", request.Plan.Seed))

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
	}, func(c Cluster) {
		if err := r.test(ctx, c); err != nil {
			abort(err)
		}
	})
	if ctx.Err() != nil {
		return Result{}, context.Cause(ctx)
	}
	if result.Invalid != "" {
		return Result{}, fmt.Errorf("%s: invalid fault: %s", request.Plan.Path, result.Invalid)
	}
	if failure != "" {
		result.Exit = cmp.Or(result.Exit, sim.Undecided) // such as a file that cannot be written
		result.Why, _, _ = strings.Cut(failure, "\n")
	}
	result.Injected = r.injected
	result.Output = lastLines(r.outputs[testHost].String(), printedLines) + report.String()
	for _, host := range slices.Sorted(maps.Keys(r.outputs)) {
		path := filepath.Join(request.Files, host+".log")
		err = errors.Join(err, os.WriteFile(path, []byte(r.outputs[host].String()), 0o644))
		result.Output += "wrote " + path + "\n" // the report shows no service's output, not even why it exits
	}
	return result, err
}

// test starts the services and the faults, and runs the command.
func (r *run) test(ctx context.Context, c Cluster) error {
	if err := r.createResources(ctx, c.Admin()); err != nil {
		return err
	}
	listener, err := listenLoopback()
	if err != nil {
		return err
	}
	r.env = append(r.env, "TAPEDECK_SIM_CONTROL=http://"+listener.Addr().String())
	r.proxy.serve(c.Context(), c.NewHost(testHost).Dial)
	for i, command := range r.Apps {
		host := fmt.Sprint("app", i+1)
		output := &tailBuffer{}
		r.outputs[host] = output
		c.Supervise(host, func(ctx context.Context, cfg client.Config) error {
			return r.runApp(ctx, command, cfg.Dial, output)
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

func (r *run) createResources(ctx context.Context, admin *client.Client) error {
	for _, topic := range r.Topics {
		if _, err := admin.CreateTopic(ctx, topic); err != nil {
			return fmt.Errorf("--topic %s: %w", topic.GetName(), err)
		}
	}
	for _, subscription := range r.Subscriptions {
		if _, err := admin.CreateSubscription(ctx, subscription); err != nil {
			return fmt.Errorf("--subscription %s/%s: %w", subscription.GetTopic(), subscription.GetName(), err)
		}
	}
	return nil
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

	err = runInGroup(ctx, group, r.Command, r.env, r.outputs[testHost])
	r.injected = c.InjectedFaults()
	_, hasRun := errors.AsType[*exec.ExitError](err)
	switch {
	case ctx.Err() != nil: // the cluster has reported its timeout, or the run is aborted
	case hasRun:
		c.Fail(sim.SafetyBroken, "the command failed: "+err.Error())
	case err != nil:
		return err
	case r.proxy.connections.Load() == 0:
		c.Fail(sim.Undecided, "no process connected to a node; use the addresses in TAPEDECK_SERVER, "+
			"KAFKA_BOOTSTRAP_SERVERS or PUBSUB_EMULATOR_HOST")
	}
	return nil
}

// runApp runs a service once. The end of ctx kills it.
func (r *run) runApp(ctx context.Context, command string, dial dialFunc, output *tailBuffer) error {
	group, err := newProcessGroup()
	if err != nil {
		r.abort(err)
		return err
	}
	// The group ends first. A connection of an unregistered service would count as the test's, and survive.
	unregister := r.proxy.register(group.id, dial)
	defer unregister()
	defer group.close()

	err = runInGroup(ctx, group, []string{"/bin/sh", "-c", command}, r.env, output)
	exit, hasRun := errors.AsType[*exec.ExitError](err)
	if hasRun && slices.Contains([]int{shellCannotExecute, shellNotFound}, exit.ExitCode()) {
		r.abort(fmt.Errorf("--app cannot start: %s", strings.TrimSpace(lastLines(output.String(), 1))))
	}
	if err == nil {
		return errors.New("exit status 0") // a service must keep running, so the report shows this and it restarts
	}
	return err
}
