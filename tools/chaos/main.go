// Command chaos runs real nodes as processes, loads them through the Go client,
// breaks them, and holds what the clients saw against what is there in the end.
//
// It owns a temporary folder with the nodes' data, their logs and the clients'
// history, and every process it starts: all are gone when it ends, by ^C, too,
// but for the folder of a run that failed. Its verdicts are those of package
// checker, the same as for simulated histories.
//
// Invariants: at most one node at a time is without what it had on disk, and the
// next fault waits until it is whole again; every fault is healed when a run
// ends; moments are chosen by the seed, and how the processes run between them
// is the machine's affair.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// options are the command line's.
type options struct {
	size     int
	time     time.Duration
	nodes    int
	losses   int
	seed     uint64
	rate     int
	scenario string
	bin      string
	oldBin   string
	keep     bool
	tmpfs    bool
	faults   string
	secure   bool
	tiered   bool
	features bool
}

func main() {
	var o options
	flag.DurationVar(&o.time, "time", 30*time.Second, "duration of fault injection")
	flag.IntVar(&o.nodes, "nodes", 3, "number of nodes; with 5 the topic has 5 replicas")
	flag.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano())%100_000, "seed for the fault schedule")
	flag.IntVar(&o.rate, "rate", 1200, "messages published per second")
	flag.StringVar(&o.scenario, "scenario", "random", "one of: "+strings.Join(scenarioNames(), ", "))
	flag.StringVar(&o.bin, "bin", "bin/tapedeck", "the tapedeck binary to run; make build writes the default")
	flag.StringVar(&o.oldBin, "old-bin", fmt.Sprint("bin/tapedeck-v", compat.Floor),
		"the last release's binary, for the upgrade scenario")
	flag.IntVar(&o.size, "size", defaultSize, "mean message size in bytes")
	flag.IntVar(&o.losses, "losses", 5, "number of losses in the power-loss scenario")
	flag.BoolVar(&o.keep, "keep", false, "keep the run's directory even if it passes")
	flag.BoolVar(&o.tmpfs, "tmpfs", os.Geteuid() == 0, "put one node on a small file system and fill it (needs root)")
	flag.StringVar(&o.faults, "faults", "", "fault kinds for the random scenario, such as kill,full (default: all)")
	flag.BoolVar(&o.secure, "secure", false, "run with TLS, tokens and permissions")
	flag.BoolVar(&o.tiered, "tiered", false, "give the random or upgrade scenario an object store and evict quickly")
	flag.BoolVar(&o.features, "features", false,
		"add loads for the other features to the random or upgrade scenario (needs kcat)")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	err := run(ctx, o)
	if errors.Is(err, errSkipped) {
		fmt.Println(err)
	} else if err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		os.Exit(1)
	}
}

// stage is what every scenario plays on.
type stage struct {
	options
	*harness.Stage
	loads *featureLoads // nil without -features
	// history writes what clients saw so far, for a run that fails before it is judged.
	history func() error
}

// scenarios by name.
var scenarios = map[string]func(*stage, context.Context) error{
	"random":     (*stage).random,
	"upgrade":    (*stage).upgrade,
	"power-loss": (*stage).powerLoss,
	"tls":        (*stage).moveToTLS,
}

func scenarioNames() []string { return slices.Sorted(maps.Keys(scenarios)) }

func run(ctx context.Context, o options) (err error) {
	if !slices.Contains(scenarioNames(), o.scenario) {
		return fmt.Errorf("-scenario: unknown scenario %q; use one of %s", o.scenario, strings.Join(scenarioNames(), ", "))
	}
	if o.nodes != 3 && o.nodes != 5 {
		return errors.New("-nodes must be 3 or 5")
	}
	if o.rate <= 0 {
		return errors.New("-rate must be positive")
	}
	if o.secure && o.scenario == "upgrade" {
		return errors.New("-secure: the scenario upgrade runs without TLS")
	}
	if o.tiered && o.scenario != "random" && o.scenario != "upgrade" {
		return errors.New("-tiered applies only to the scenarios random and upgrade")
	}
	if o.features && o.scenario != "random" && o.scenario != "upgrade" {
		return errors.New("-features applies only to the scenarios random and upgrade")
	}
	s := &stage{options: o, Stage: harness.New(o.bin, "", o.seed)}
	s.Secured = o.secure
	if s.Dir, err = os.MkdirTemp("", "tapedeck-chaos-"); err != nil {
		return err
	}
	defer func() {
		s.Close()
		if (err == nil || errors.Is(err, errSkipped)) && !o.keep || ctx.Err() != nil {
			err = errors.Join(err, os.RemoveAll(s.Dir))
			return
		}
		if err != nil && s.history != nil {
			err = errors.Join(err, s.history())
		}
		fmt.Println("data, logs and history are kept in", s.Dir)
	}()
	fmt.Printf("scenario %s, seed %d, directory %s\n", o.scenario, o.seed, s.Dir)
	if err = scenarios[o.scenario](s, ctx); ctx.Err() != nil {
		err = errors.New("interrupted; everything is stopped and removed")
	}
	return err
}
