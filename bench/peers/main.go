// Command peers runs the suite's lines against NATS JetStream: three nodes, each
// a process, file storage, three replicas, and either a sync for each write
// ("always") or the default, which syncs every two minutes. It is a module of
// its own so that the broker's stays light.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/bench"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == "node" {
		fail(serve(os.Args[2:]))
		return
	}
	bench.HoldGarbage()
	o := options{}
	flag.StringVar(&o.sync, "sync", "always", "fsync policy: always or default")
	flag.StringVar(&o.dir, "dir", "", "data directory on the disk to measure (default: a temporary directory)")
	flag.StringVar(&o.file, "json", "", "write the results to this file")
	flag.BoolVar(&o.quick, "quick", false, "run fewer and shorter workloads")
	flag.DurationVar(&o.duration, "duration", 5*time.Second, "duration of each round")
	flag.DurationVar(&o.warmup, "warmup", time.Second, "warm-up time, excluded from the results")
	flag.IntVar(&o.rounds, "rounds", 5, "number of rounds; the result is their median")
	flag.StringVar(&o.only, "only", "", "run only workloads whose names match this regular expression")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	fail(o.run(ctx))
}

func fail(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

type options struct {
	sync, dir, file  string
	only             string
	quick            bool
	duration, warmup time.Duration
	rounds           int
}

func (o *options) run(ctx context.Context) error {
	only, err := regexp.Compile(o.only)
	if err != nil {
		return fmt.Errorf("--only: %w", err)
	}
	chosen := slices.DeleteFunc(lines(o.quick), func(l line) bool { return !only.MatchString(l.name) })
	report := bench.NewReport()
	if len(chosen) == 0 {
		return o.present(report)
	}
	dir, err := os.MkdirTemp(o.dir, "peers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c := &cluster{dir: filepath.Join(dir, "nats"), sync: o.sync}
	defer c.stop()
	if err := c.start(ctx); err != nil {
		return err
	}
	for _, l := range chosen {
		r, err := l.run(ctx, o, c)
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		r.Name = l.name
		report.Results = append(report.Results, r)
	}
	return o.present(report)
}

func (o *options) present(report *bench.Report) error {
	if o.file != "" {
		if err := report.WriteJSON(o.file); err != nil {
			return err
		}
	}
	return report.Table(os.Stdout)
}
