package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// scheduler runs the workloads round by round and saves the results after each measurement.
type scheduler struct {
	*options
	dataDir string
	drivers map[cluster]*driver
	run     *outcome
}

// cluster identifies a driver. Each system has separate nodes for the workloads with TLS.
type cluster struct {
	system string
	tls    bool
}

func newScheduler(o *options, dir string) (*scheduler, error) {
	self, err := os.Executable()
	s := &scheduler{options: o, dataDir: dir, drivers: map[cluster]*driver{},
		run: &outcome{Report: bench.NewReport(), Rounds: o.rounds, Warmup: o.warmup, Duration: o.duration,
			Commit:         buildCommit(),
			BaselineBinary: filepath.Base(o.baseline), BaselineClient: o.baselineClient != "", Shard: map[string][]shardCPU{}},
	}
	for transport, tls := range map[string]bool{workload.Plaintext: false, workload.TLS: true} {
		add := func(system string, command ...string) *driver {
			d := &driver{dir: filepath.Join(dir, system+"-"+transport), command: command}
			s.drivers[cluster{system, tls}] = d
			return d
		}
		add(workload.Tapedeck, self, "driver", transport, o.tapedeck)
		add(workload.BatchAPI, self, "driver", transport, o.tapedeck)
		add(workload.WithoutIDs, self, "driver", transport, o.tapedeck)
		add(workload.Tuned, self, "driver", transport, o.tapedeck)
		add(workload.Secured, self, "driver", workload.TLS, o.tapedeck)
		add(workload.Baseline, cmp.Or(o.baselineClient, self), "driver", transport, o.baseline)
		add(workload.KafkaAPI, o.peers, "driver", "tapedeck", transport, o.tapedeck)
		add(workload.BaselineKafkaAPI, o.peers, "driver", "tapedeck", transport, o.baseline)
		if !tls {
			add(workload.NATSAlways, o.peers, "driver", "nats", "always")
			add(workload.NATSDefault, o.peers, "driver", "nats", "default")
		}
		kafka := add(workload.KafkaDefault, o.peers, "driver", "kafka", transport, o.kafka, o.kafkaWarmup.String())
		kafka.warmup = o.kafkaWarmup
		s.drivers[cluster{workload.KafkaFsync, tls}] = kafka
	}
	return s, err
}

// driverOf returns the driver that runs a workload on a system, or nil for the physical reference.
func (s *scheduler) driverOf(w *workload.Spec, system string) *driver {
	return s.drivers[cluster{system, w.TLS}]
}

func (s *scheduler) logf(format string, args ...any) {
	elapsed := int(time.Since(s.run.Began).Seconds())
	fmt.Fprintf(os.Stderr, "%2d:%02d %s\n", elapsed/60, elapsed%60, fmt.Sprintf(format, args...))
}

// check records err as a failure and reports whether it is nil.
func (s *scheduler) check(step, system string, err error) bool {
	if err != nil {
		failure := fmt.Sprintf("%s, %s: %s", step, system, strings.ReplaceAll(err.Error(), "\n", "; "))
		s.logf("FAILED %s", failure)
		s.run.Failures = append(s.run.Failures, failure)
	}
	return err == nil
}

func (s *scheduler) runAll(ctx context.Context, plan []workload.Spec) {
	defer s.stopUnused(nil)
	usesPhysical := slices.ContainsFunc(plan, func(w workload.Spec) bool {
		return slices.Contains(w.Systems, workload.Physical)
	})
	fullRun := s.only == "" && !s.quick
	if usesPhysical && (fullRun || s.write != "") {
		var err error
		s.run.Physical, err = runPhysical(ctx, s.physical, s.dataDir, "disk", &workload.Request{})
		s.check("start", workload.Physical, err)
	}
	for i := 0; i < len(plan) && ctx.Err() == nil; i++ {
		s.startDrivers(ctx, &plan[i])
		s.runWorkload(ctx, &plan[i], s.reserve(plan[i+1:]))
		s.stopUnused(plan[i+1:])
	}
}

// startDrivers starts the drivers that a workload is the first to need.
func (s *scheduler) startDrivers(ctx context.Context, w *workload.Spec) {
	for _, system := range w.Systems {
		if d := s.driverOf(w, system); d != nil && d.starts == 0 && ctx.Err() == nil {
			s.logf("starting %s", filepath.Base(d.dir))
			s.check("start", system, d.start(ctx))
		}
	}
	s.run.KafkaNote = s.drivers[cluster{system: workload.KafkaDefault}].note
	s.run.KafkaTLSNote = s.drivers[cluster{system: workload.KafkaDefault, tls: true}].note
}

// stopUnused stops the drivers that the remaining workloads do not need.
func (s *scheduler) stopUnused(remaining []workload.Spec) {
	needed := map[*driver]bool{}
	for _, w := range remaining {
		for _, system := range w.Systems {
			needed[s.driverOf(&w, system)] = true
		}
	}
	for _, d := range s.drivers {
		if !needed[d] {
			d.stop()
		}
	}
}

// reserve estimates the time for one round of each workload, including setup and cleanup.
func (s *scheduler) reserve(plan []workload.Spec) (total time.Duration) {
	for _, w := range plan {
		req := s.request(&w, "")
		round := time.Duration(req.Rounds) * (req.Warmup + req.Duration + 1500*time.Millisecond)
		setup := time.Duration(w.Backlog)*20*time.Microsecond + time.Duration(w.Partitions)*5*time.Millisecond
		total += time.Duration(len(w.Systems)) * (round + setup)
	}
	return total
}

func (s *scheduler) runWorkload(ctx context.Context, w *workload.Spec, reserve time.Duration) {
	systems := slices.DeleteFunc(slices.Clone(w.Systems), func(system string) bool {
		return w.Kind == workload.EndToEnd && s.run.overloaded(system)
	})
	rounds := s.roundsOf(w)
	for round := 1; round <= rounds && len(systems) > 0; round++ {
		start := time.Now()
		var healthy []string
		for _, system := range systems {
			for attempt := 0; attempt < 2 && ctx.Err() == nil; attempt++ {
				if s.check(w.Name, system, s.measure(ctx, w, system)) {
					healthy = append(healthy, system)
					break
				}
			}
		}
		systems = healthy
		slices.Reverse(systems) // no system always follows the same one
		if w.SingleRequest() {
			break
		}
		if round < rounds && s.budget > 0 && time.Since(s.run.Began)+time.Since(start)+reserve > s.budget {
			s.logf("%s: stopping after round %d to stay within --budget", w.Name, round)
			break
		}
	}
	for _, system := range w.Systems {
		if d := s.driverOf(w, system); w.Kind == workload.Consume && d.cmd != nil && ctx.Err() == nil {
			_, err := d.call(ctx, &workload.Request{})
			s.check("cleanup of "+w.Name, system, err)
		}
	}
}

// percentileRounds is the least number of rounds behind a fleet's latencies on the manual's page.
const percentileRounds = 5

func (s *scheduler) roundsOf(w *workload.Spec) int {
	if isLongVariant := w.BackToBack && w.MinDuration > 0; isLongVariant {
		return 1
	}
	if hasLatency := w.Kind == workload.Fleet && w.Rate > 0 && !w.Profile; hasLatency && s.write != "" {
		return max(s.rounds, percentileRounds)
	}
	return s.rounds
}

func (s *scheduler) request(w *workload.Spec, system string) *workload.Request {
	req := &workload.Request{System: system, Spec: w, Rounds: 1,
		Warmup: time.Duration(float64(s.warmup) * w.Scale), Duration: time.Duration(float64(s.duration) * w.Scale)}
	req.Script = s.script
	if system == workload.Baseline {
		req.Script = cmp.Or(s.baselineScript, s.script)
	}
	req.Duration = max(req.Duration, w.MinDuration)
	switch w.Kind {
	case workload.Behind, workload.Idle:
		req.Rounds = s.rounds
	case workload.Failover:
		req.Rounds = s.kills
	case workload.Fleet:
		// A search has many steps already.
		if w.BackToBack && !w.Search {
			req.Rounds = s.roundsOf(w)
		}
	}
	if w.Profile || s.profile {
		req.Profile = filepath.Join(s.out, w.Name+"-"+system)
	}
	return req
}

// measure runs one round of one system.
func (s *scheduler) measure(ctx context.Context, w *workload.Spec, system string) error {
	// Write the previous system's dirty pages and complete its deletions.
	if err := exec.CommandContext(ctx, "sync").Run(); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	defer s.meterIdleSystems(ctx, s.driverOf(w, system))()
	req := s.request(w, system)
	result, err := s.call(ctx, req)
	if err != nil {
		return err
	}
	if result == nil {
		return errors.New("no result")
	}
	if w.Profile {
		if s.run.Shard[w.Name+"/"+system], err = readShardCPU(ctx, req.Profile); err != nil {
			return err
		}
	}
	m := &result.Median
	s.logf("%-21s %-18s %7.0f/s %7.0f/core-s  %s  %s", w.Name, system, m.PerSecond, m.PerCoreSecond,
		percentiles(m.Ack), percentiles(m.EndToEnd))
	result.Name = w.Name
	s.run.add(system, result)
	s.check("save", system, s.run.save(s.file()))
	return nil
}

func (s *scheduler) call(ctx context.Context, req *workload.Request) (*bench.Result, error) {
	if req.System != workload.Physical {
		return s.driverOf(req.Spec, req.System).call(ctx, req)
	}
	report, err := runPhysical(ctx, s.physical, s.dataDir, req.Spec.Name, req)
	return report.Find(req.Spec.Name), err
}

// meterIdleSystems accounts for the CPU time of all other systems until stop is called.
func (s *scheduler) meterIdleSystems(ctx context.Context, measured *driver) (stop func()) {
	var pids []int
	for _, d := range s.drivers {
		if d != measured {
			pids = append(pids, d.pids...)
		}
	}
	slices.Sort(pids)
	pids = slices.Compact(pids)
	meter := bench.ProcessMeter(func() []int { return pids })
	start := time.Now()
	before, beforeErr := meter(ctx)
	return func() {
		if after, err := meter(ctx); err == nil && beforeErr == nil {
			s.run.IdleCPU += after.CPU - before.CPU
			s.run.IdleSeconds += time.Since(start).Seconds()
		}
	}
}
