// Command suite runs the standard workloads against three serve processes on this machine. In
// alternating rounds it also measures another Tapedeck binary, the physical reference, Kafka
// and NATS JetStream, and reports them as ratios. See bench/internal/workload for the workloads.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/node/live/timers"
)

type options struct {
	tapedeck, physical, peers string // binaries; no peers: they are left out
	baseline, baselineClient  string
	script, baselineScript    string
	kafka                     string
	dir, out                  string
	quick, again, profile     bool
	secured, everyday         bool
	only, systems             string
	write                     string
	warmup, duration          time.Duration
	kafkaWarmup, budget       time.Duration
	rounds, kills             int
	tieringGiB                float64
}

func main() {
	timers.Relax() // and so are those of all that it starts, ours or others'
	var err error
	if len(os.Args) == 5 && os.Args[1] == "driver" {
		err = serveTapedeck(os.Args[3], os.Args[4], os.Args[2] == workload.TLS)
	} else if len(os.Args) == 5 && os.Args[1] == "post" {
		err = postRepeatedly(os.Args[2], os.Args[3], os.Args[4])
	} else {
		err = run(parseFlags())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

func parseFlags() *options {
	var o options
	flag.StringVar(&o.tapedeck, "tapedeck", "bin/tapedeck", "the broker's binary")
	flag.StringVar(&o.baseline, "baseline", "", "another broker binary to compare with; empty skips it")
	flag.StringVar(&o.baselineClient, "baseline-client", "",
		"a build of this program that contains the baseline's client (default: this program)")
	flag.StringVar(&o.script, "script", "bin/bench-node.mjs", "the bundle of web/bench")
	flag.StringVar(&o.baselineScript, "baseline-script", "", "the same with the baseline's client (default: --script)")
	flag.BoolVar(&o.secured, "secured", false, "also measure a cluster with TLS, tokens and permissions")
	flag.StringVar(&o.physical, "physical", "bin/physical", "the physical reference binary; empty skips it")
	flag.StringVar(&o.peers, "peers", "", "the NATS and Kafka benchmark binary; empty skips both")
	flag.StringVar(&o.kafka, "kafka", "", "directory of Kafka's jars; empty skips Kafka")
	flag.DurationVar(&o.kafkaWarmup, "kafka-warmup", 150*time.Second, "time limit for Kafka's rates to become stable")
	flag.StringVar(&o.dir, "dir", "", "data directory on the disk to measure (default: a temporary directory)")
	flag.StringVar(&o.out, "out", "bench/out", "directory for the results")
	flag.StringVar(&o.only, "only", "", "run only the workloads or --tiering steps that match this regular expression")
	flag.StringVar(&o.systems, "systems", "", "run the systems that match this regular expression instead of "+
		"each workload's defaults: "+strings.Join(workload.Systems, ", "))
	flag.BoolVar(&o.quick, "quick", false, "run fewer and shorter workloads")
	flag.BoolVar(&o.everyday, "everyday", false, "run only the workloads and systems of the everyday table")
	flag.BoolVar(&o.profile, "profile", false, "save CPU profiles of Tapedeck's last round in -out")
	flag.StringVar(&o.write, "write", "", "run the manual's workloads, and write its page to this Markdown file")
	flag.BoolVar(&o.again, "again", false, "show the last results in -out without measuring")
	flag.IntVar(&o.rounds, "rounds", 5, "number of rounds; the result is their median")
	flag.IntVar(&o.kills, "kills", 4, "number of leaders that the failover workload kills")
	flag.DurationVar(&o.warmup, "warmup", 500*time.Millisecond, "warm-up before each publish round")
	flag.DurationVar(&o.duration, "duration", 5*time.Second, "duration of a round")
	flag.DurationVar(&o.budget, "budget", 0,
		"run fewer rounds of the last workloads to finish within this time; 0 means no limit")
	flag.Float64Var(&o.tieringGiB, "tiering", 0,
		"instead of the workloads, measure the replay of this many GiB from a local S3 server")
	flag.Parse()
	if o.quick {
		o.warmup, o.duration, o.rounds = 250*time.Millisecond, 750*time.Millisecond, 1
		flag.Parse() // explicit flags override these defaults
	}
	return &o
}

// plan returns the selected workloads, each with its selected systems.
func (o *options) plan() (plan []workload.Spec, err error) {
	if o.rounds < 1 || o.kills < 1 || o.duration <= 0 {
		return nil, errors.New("--rounds, --kills and --duration must be positive")
	}
	if flag.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", flag.Arg(0))
	}
	only, err := regexp.Compile(o.only)
	if err != nil {
		return nil, fmt.Errorf("--only: %w", err)
	}
	systems, err := regexp.Compile("(?i)" + o.systems)
	if err != nil {
		return nil, fmt.Errorf("--systems: %w", err)
	}
	nats, kafka := o.peers != "", o.peers != "" && o.kafka != ""
	available := map[string]bool{
		workload.Tapedeck: true, workload.Baseline: o.baseline != "", workload.Physical: o.physical != "",
		workload.Secured: o.secured, workload.BatchAPI: true, workload.WithoutIDs: true, workload.Tuned: true,
		workload.KafkaAPI:         o.peers != "",
		workload.BaselineKafkaAPI: o.peers != "" && o.baseline != "",
		workload.NATSAlways:       nats, workload.NATSDefault: nats, workload.KafkaFsync: kafka, workload.KafkaDefault: kafka,
	}
	for _, system := range workload.Systems {
		if o.systems != "" && systems.MatchString(system) && !available[system] {
			fmt.Fprintf(os.Stderr, "suite: skipping %s; see --peers, --kafka, --baseline, --secured and --physical\n",
				system)
		}
	}
	var names []string
	for _, w := range workload.All() {
		names = append(names, w.Name)
		candidates := w.Systems
		switch {
		case o.systems != "":
			candidates = workload.Systems
		case o.everyday:
			candidates = w.Everyday
		}
		w.Systems = slices.DeleteFunc(slices.Clone(candidates), func(system string) bool {
			return !available[system] || !systems.MatchString(system) || !w.Supports(system)
		})
		if len(w.Systems) > 0 && only.MatchString(w.Name) && (o.only != "" || o.selects(&w)) {
			plan = append(plan, w)
		}
	}
	if len(plan) == 0 {
		return nil, fmt.Errorf("--only and --systems select nothing; the workloads are %s; the systems are %s",
			strings.Join(names, ", "), strings.Join(workload.Systems, ", "))
	}
	return plan, nil
}

// selects reports whether a workload runs without --only.
func (o *options) selects(w *workload.Spec) bool {
	if o.everyday {
		return len(w.Everyday) > 0
	}
	return (w.Quick || !o.quick) && (o.write == "" || onPage(w))
}

func run(o *options) error {
	if o.again {
		was := outcome{Report: &bench.Report{}}
		if err := readJSON(o.file(), &was); err != nil {
			return fmt.Errorf("no previous results: %w", err)
		}
		return o.show(&was)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	dir, err := os.MkdirTemp(o.dir, "tapedeck-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if o.tieringGiB != 0 {
		return benchTiering(ctx, harness.New(o.tapedeck, dir, rand.Uint64()), int64(o.tieringGiB*(1<<30)), o.only)
	}
	plan, err := o.plan()
	if err != nil {
		return err
	}
	s, err := newScheduler(o, dir)
	if err := errors.Join(err, os.MkdirAll(o.out, 0o777)); err != nil {
		return err
	}
	s.runAll(ctx, plan)
	s.logf("finished")
	if len(s.run.Failures) > 0 {
		err = fmt.Errorf("these steps failed:\n%s", strings.Join(s.run.Failures, "\n"))
	}
	return errors.Join(err, ctx.Err(), s.run.save(o.file()), o.show(s.run))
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
	report := strings.TrimSuffix(o.file(), ".json") + ".md"
	if err := errors.Join(r.WritePage(html), r.writeReport(report)); err != nil {
		return err
	}
	if o.write != "" {
		if err := r.writeManualPage(o.write); err != nil {
			return err
		}
	}
	if err := r.Table(os.Stdout); err != nil {
		return err
	}
	for _, t := range []table{
		r.comparison(), r.shardTable(), r.everydayTable(), r.costsTable(), r.defaultsTable(), r.everydayTargets(),
	} {
		fmt.Print(t.plain())
	}
	fmt.Printf("written: %s, %s and %s\n", o.file(), report, html)
	if o.write != "" {
		fmt.Printf("written: %s and its plot\n", o.write)
	}
	return nil
}
