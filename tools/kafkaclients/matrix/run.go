package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// defaultLimit has room for KafkaJS and kafka-go. When they lose their coordinator they can join as new members,
// and the group then waits 30 s for the old ones.
const defaultLimit = 75 * time.Second

// options are the flags of matrix run.
type options struct {
	fault   string
	seed    uint64
	bin     string
	old     string
	secured bool
	kafka   bool
	limit   time.Duration
	clients []string
}

func parseOptions(args []string) (o options, _ error) {
	flags := flag.NewFlagSet("matrix run", flag.ContinueOnError)
	flags.StringVar(&o.fault, "fault", "", "one of "+strings.Join(slices.Sorted(maps.Keys(faults)), ", "))
	flags.Uint64Var(&o.seed, "seed", 1, "chooses nodes, their order and the pauses")
	flags.StringVar(&o.bin, "bin", "", "the tapedeck binary to test")
	flags.StringVar(&o.old, "old", "", "the released binary from which an upgrade starts")
	flags.BoolVar(&o.secured, "secured", false, "use TLS and a token")
	flags.BoolVar(&o.kafka, "kafka", false, "run Apache Kafka instead of Tapedeck")
	flags.DurationVar(&o.limit, "limit", defaultLimit, "the time in which a client must adapt to a fault")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	o.clients = flags.Args()
	f, isKnown := faults[o.fault]
	needsTapedeck := f.upgrades || f.needsStore || f.recovers || o.secured
	switch {
	case !isKnown:
		return o, fmt.Errorf("-fault must be %s", flags.Lookup("fault").Usage)
	case len(o.clients) == 0:
		return o, errors.New("name at least one client after the flags")
	case o.kafka == (o.bin != ""):
		return o, errors.New("give either -bin or -kafka")
	case o.kafka && needsTapedeck:
		return o, errors.New("-kafka has no upgrades, recoveries, object store or security")
	case f.upgrades && o.old == "":
		return o, errors.New("an upgrade needs -old")
	}
	return o, nil
}

// processRun is a fleet on three real processes.
type processRun struct {
	options
	stage    *harness.Stage
	rng      *rand.Rand // of the seed; the stage's own draws ports, which parallel runs must not share
	holdTime time.Duration
	fleet    fleet
	nodes    []node
	tapedeck *harness.Cluster // nil with Apache Kafka
	store    *flakyStore      // nil unless the fault needs one
	// lateRoles are the consumers that the fault has yet to start.
	lateRoles []string
}

// runProcesses keeps the logs of a run that fails.
func runProcesses(args []string) error {
	o, err := parseOptions(args)
	if err != nil {
		return err
	}
	r := &processRun{options: o, rng: rand.New(rand.NewPCG(o.seed, 0)), lateRoles: faults[o.fault].lateRoles}
	r.holdTime, err = faultTime()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "matrix-")
	if err != nil {
		return err
	}
	r.fleet, err = newFleet(o.clients, dir)
	if err != nil {
		return errors.Join(err, os.Remove(dir))
	}
	r.stage = harness.New(o.bin, dir, rand.Uint64())
	r.stage.Say("fault %s, seed %d, logs in %s", o.fault, o.seed, dir)
	if err := r.run(); err != nil {
		return fmt.Errorf("%w\nthe logs are in %s", err, dir)
	}
	return os.RemoveAll(dir)
}

func (r *processRun) run() error {
	defer r.stage.Close()
	defer r.awaitDrivers()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGPIPE)
	defer cancel()
	if err := r.startCluster(ctx); err != nil {
		return fmt.Errorf("start the cluster: %w", err)
	}
	r.fleet.start(ctx, r.lateRoles, staticMember)
	r.stage.Say("the clients have started")
	if err := faults[r.fault].inject(r, ctx); err != nil {
		return err
	}
	r.stage.Say("the fault has ended")
	err := r.fleet.finish(ctx)
	if r.tapedeck != nil {
		err = errors.Join(err, r.tapedeck.Dead())
	}
	r.stage.Say("done")
	return err
}

// awaitDrivers waits until the canceled context has killed the drivers.
func (r *processRun) awaitDrivers() {
	for _, t := range r.fleet {
		if t.isStarted {
			<-t.exited
		}
	}
}

// requireProgress fails the clients that do not progress within the limit, and prints the slowest of the others.
// It repeats the check until the duration has passed. It does not wait for a client that has failed before;
// the end of the run shows whether that one recovers.
func (r *processRun) requireProgress(ctx context.Context, when string, limit, duration time.Duration) {
	end := time.Now().Add(duration)
	var mu sync.Mutex
	var longest time.Duration
	result := "no client progresses"
	r.fleet.each(when, func(t *trial) error {
		for len(t.failures) == 0 {
			began := time.Now()
			if err := t.awaitProgress(ctx, limit); err != nil {
				return err
			}
			mu.Lock()
			if took := time.Since(began); took > longest {
				longest = took
				result = fmt.Sprintf("the slowest to progress is %s, in %.1fs", t.client, took.Seconds())
			}
			mu.Unlock()
			if time.Now().After(end) {
				break
			}
		}
		return nil
	})
	harness.Sleep(ctx, time.Until(end))
	r.stage.Say("%s: %s", when, result)
}

// startLateConsumer adds the fault's next consumer to each driver. The seed chooses the readers of the archive.
func (r *processRun) startLateConsumer() {
	role := r.lateRoles[0]
	r.lateRoles = r.lateRoles[1:]
	starting := r.fleet
	if role == archiveReader {
		starting = nil
		for _, i := range r.rng.Perm(len(r.fleet))[:min(len(r.fleet), archiveReaders)] {
			starting = append(starting, r.fleet[i])
			r.stage.Say("%s starts to read the archive", r.fleet[i].client)
		}
	}
	starting.each("start "+role, func(t *trial) error { return t.startConsumer(role) })
}

// pause sleeps between two steps of a fault.
func (r *processRun) pause(ctx context.Context) {
	harness.Sleep(ctx, time.Duration(r.rng.Int64N(int64(maxGap))))
}
