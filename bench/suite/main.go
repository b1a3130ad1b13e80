// Command suite runs the standard table: three serve processes on this machine,
// the physical reference and, where it was built, NATS JetStream, one after the
// other in one run. What it says of others are ratios to what it saw here.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/node/live/timers"
)

type options struct {
	tapedeck, physical, peers string // binaries; no peers: they are left out
	dir, out                  string
	quick, again              bool
	only                      string
	write                     string
	warmup, duration          time.Duration
	rounds, losses            int
}

func main() {
	timers.Relax() // and so are those of all that it starts, ours or others'
	bench.HoldGarbage()
	var o options
	flag.StringVar(&o.tapedeck, "tapedeck", "bin/tapedeck", "the broker's binary")
	flag.StringVar(&o.physical, "physical", "bin/physical", "the physical baseline binary; empty skips it")
	flag.StringVar(&o.peers, "peers", "", "the NATS benchmark binary; empty skips it")
	flag.StringVar(&o.dir, "dir", "", "data directory on the disk to measure (default: a temporary directory)")
	flag.StringVar(&o.out, "out", "bench/out", "directory for the results")
	flag.StringVar(&o.only, "only", "", "run only workloads whose names match this regular expression")
	flag.BoolVar(&o.quick, "quick", false, "run fewer and shorter workloads, in under a minute")
	flag.StringVar(&o.write, "write", "", "also write the results to this Markdown file")
	flag.BoolVar(&o.again, "again", false, "show the last results in -out without measuring")
	flag.IntVar(&o.rounds, "rounds", 5, "number of rounds; the result is their median")
	flag.Parse()
	o.warmup, o.duration, o.losses = 2*time.Second, 5*time.Second, 20
	if o.quick {
		o.warmup, o.duration, o.rounds, o.losses = 400*time.Millisecond, time.Second, 1, 0
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, &o); err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

// outcome is a run as it is kept in a file.
type outcome struct {
	*bench.Report
	Physical    *bench.Report `json:"physical,omitempty"`
	NATSAlways  *bench.Report `json:"nats_always,omitempty"`
	NATSDefault *bench.Report `json:"nats_default,omitempty"`
}

func run(ctx context.Context, o *options) error {
	if o.again {
		text, err := os.ReadFile(o.file())
		if err != nil {
			return fmt.Errorf("no previous results: %w", err)
		}
		var was outcome
		if err := json.Unmarshal(text, &was); err != nil {
			return fmt.Errorf("%s: %w", o.file(), err)
		}
		return o.show(&was)
	}
	dir, err := os.MkdirTemp(o.dir, "tapedeck-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if o.peers == "" {
		fmt.Fprintln(os.Stderr, "skipping NATS: build it with make bench-peers")
	}
	report, rivals := bench.NewReport(), o.rivals(dir)
	// What was measured until something failed is worth its minutes: it is shown all the same.
	failed := ours(ctx, o, filepath.Join(dir, "tapedeck"), report, rivals)
	physical, always, usual := rivals[0].report, rivals[1].report, rivals[2].report
	compare(report, physical, always)
	run := &outcome{report, physical, always, usual}
	return errors.Join(failed, bench.WriteJSON(o.file(), run), o.show(run))
}

// file is where a run is kept; its page is beside it.
func (o *options) file() string {
	if o.quick {
		return filepath.Join(o.out, "quick.json")
	}
	return filepath.Join(o.out, "full.json")
}

// show writes a run's pages, and the table to people.
func (o *options) show(r *outcome) error {
	html := strings.TrimSuffix(o.file(), ".json") + ".html"
	if err := r.WritePage(html); err != nil {
		return err
	}
	if o.write != "" {
		p := page{o, r.Report, []other{
			{"physical", r.Physical}, {"NATS always", r.NATSAlways}, {"NATS default", r.NATSDefault},
		}}
		if err := os.WriteFile(o.write, []byte(p.text()), 0o666); err != nil {
			return err
		}
	}
	if err := r.Table(os.Stdout); err != nil {
		return err
	}
	latencies(os.Stdout, r.Report, map[string]*bench.Report{
		"physical": r.Physical, "NATS always": r.NATSAlways, "NATS default": r.NATSDefault,
	})
	fmt.Printf("written: %s and %s\n", o.file(), html)
	return nil
}
