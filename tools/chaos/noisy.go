package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

const (
	noisyOpenFiles = 1024 // of each node, which the kernel enforces
	phaseTimeout   = 5 * time.Minute
	restartPhase   = "restart"
)

// publishSample is one acknowledged publish of the steady load, in time since the load began.
type publishSample struct{ sent, acked time.Duration }

// noisyPhase holds the measurements of one part of a run.
type noisyPhase struct {
	name     string
	from, to time.Duration // since the load began
	// elections are the new Raft terms of the groups that their preferred replica led when the phase began.
	// Leadership transfers count too.
	elections uint64
	throttled int   // requests of the steady load, which its clients then repeated
	peakMiB   int64 // of any node process, since it started
}

type noisyRun struct {
	*stage
	steady *load
	phases []noisyPhase
}

// noisyNeighbor runs demanding workloads on small nodes, beside a steady load whose history is checked.
// It fails if a node exits or its peak RSS exceeds -memory, if a steady publish fails, or if any
// result is wrong. Before the final rolling restart, so does an election or a throttled request of the steady
// load. After it, all partitions must be complete and the long nacks still in effect. The scenario creates no
// cgroup, so page cache and socket buffers do not count. Latency is reported, but does not fail the run.
func (s *stage) noisyNeighbor(ctx context.Context) error {
	if runtime.GOOS != "linux" {
		return errors.New("this scenario reads /proc and needs Linux")
	}
	s.Secured = true // budgets are shared by principal
	c, err := s.NewCluster(s.nodes, "--memory", fmt.Sprint(s.memoryMiB, "MiB"), "--push-allow", "loopback", "--pubsub")
	if err != nil {
		return err
	}
	brokers, err := ports.Reserve(len(c.Nodes))
	if err != nil {
		return err
	}
	for i, node := range c.Nodes {
		node.Flags = append(node.Flags, "--kafka-listen", brokers[i])
	}
	c.OpenFiles = noisyOpenFiles
	n, err := s.begin(ctx, c, loadConfig{producers: 4, rate: max(s.rate/4, 1), size: 400, replicas: 3, consumers: 1})
	if err != nil {
		return err
	}
	neighbors, err := newNeighbors(ctx, c, brokers[0], s.Say)
	if err != nil {
		return err
	}
	defer neighbors.Close()
	r := &noisyRun{stage: s, steady: n.l}
	defer r.report()
	var failures []error
	for _, p := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"quiet", func(ctx context.Context) error { harness.Sleep(ctx, s.time); return nil }},
		{"setup", neighbors.PrepareTenants},
		{"tenants", neighbors.RunTenants},
		{"noisy", neighbors.Run},
		{"amplifying", neighbors.Amplify},
		{"bulk", neighbors.Bulk},
		{"connections", func(ctx context.Context) error { return neighbors.Connections(ctx, noisyOpenFiles*3/2) }},
		{restartPhase, func(ctx context.Context) error { return errors.Join(r.restartAll(ctx), neighbors.Verify(ctx)) }},
	} {
		if err := r.measure(ctx, p.name, p.run); err != nil {
			failures = append(failures, fmt.Errorf("phase %s: %w", p.name, err))
		}
		if err := errors.Join(c.Dead(), ctx.Err()); err != nil {
			return errors.Join(append(failures, err)...)
		}
	}
	failures = append(failures, n.end(ctx))
	if failed := n.l.failed.Load(); failed > 0 {
		failures = append(failures, fmt.Errorf("%d publishes of the steady publisher failed", failed))
	}
	return errors.Join(failures...)
}

// measure runs one phase. It ends early if a node exits, and fails if one exceeds its memory.
func (r *noisyRun) measure(ctx context.Context, name string, run func(context.Context) error) error {
	r.Say("phase %s", name)
	before, err := r.steady.cluster.BalancedTerms(ctx)
	if err != nil {
		return err
	}
	phase := noisyPhase{name: name, from: time.Since(r.steady.began)}
	throttledBefore, _ := r.steady.rec.throttledCalls()
	running, cancel := context.WithTimeout(ctx, phaseTimeout+r.time)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		done <- run(running)
		cancel()
	}()
	for more := true; more && r.steady.cluster.Dead() == nil; {
		more = harness.Sleep(running, 50*time.Millisecond)
		for _, n := range r.steady.cluster.Nodes {
			phase.peakMiB = max(phase.peakMiB, (n.Process().Memory("VmHWM")+1<<20-1)>>20)
		}
	}
	cancel()
	runErr := <-done
	phase.to = time.Since(r.steady.began)
	phase.elections, err = r.steady.cluster.Elections(ctx, before)
	throttled, cause := r.steady.rec.throttledCalls()
	phase.throttled = throttled - throttledBefore
	r.phases = append(r.phases, phase)
	if phase.elections > 0 && name != restartPhase {
		err = errors.Join(err, fmt.Errorf("%d elections; want none", phase.elections))
	}
	if phase.throttled > 0 && name != restartPhase {
		err = errors.Join(err, fmt.Errorf("%d requests of the steady load were throttled: %s", phase.throttled, cause))
	}
	if phase.peakMiB == 0 || phase.peakMiB > r.memoryMiB {
		err = errors.Join(err, fmt.Errorf("the peak RSS is %d MiB; want 1 to %d", phase.peakMiB, r.memoryMiB))
	}
	return errors.Join(runErr, err)
}

func (r *noisyRun) restartAll(ctx context.Context) error {
	for _, n := range r.steady.cluster.Nodes {
		if err := n.Stop(); err != nil {
			return err
		}
		if err := n.Start(ctx); err != nil {
			return err
		}
		if err := r.steady.cluster.AwaitWhole(ctx, wholePatience, nil); err != nil {
			return err
		}
	}
	return nil
}

// report prints each phase with the latency of the steady publishes that began in it.
func (r *noisyRun) report() {
	r.steady.mu.Lock()
	defer r.steady.mu.Unlock()
	fmt.Printf("\n%-12s %8s %10s %10s %13s %10s %9s %9s %9s %10s\n",
		"phase", "seconds", "elections", "throttled", "peak RSS MiB", "publishes", "p50 ms", "p99 ms", "max ms", "p99/quiet")
	var quiet float64
	for i, p := range r.phases {
		var ms []float64
		for _, s := range r.steady.samples {
			if p.from <= s.sent && s.sent < p.to {
				ms = append(ms, (s.acked-s.sent).Seconds()*1000)
			}
		}
		fmt.Printf("%-12s %8.1f %10d %10d %13d %10d",
			p.name, (p.to - p.from).Seconds(), p.elections, p.throttled, p.peakMiB, len(ms))
		if slices.Sort(ms); len(ms) > 0 {
			p99 := ms[len(ms)*99/100]
			if i == 0 {
				quiet = p99
			}
			fmt.Printf(" %9.1f %9.1f %9.1f %10.1f", ms[len(ms)/2], p99, ms[len(ms)-1], p99/quiet)
		}
		fmt.Println()
	}
}
