package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	// Like a container with a quarter of a core, a node runs until it has used its quota, and then waits for the
	// next period.
	period = 100 * time.Millisecond
	quota  = period / 4
	// maxPause keeps a node that has overrun its quota from missing a whole period.
	maxPause      = 90 * time.Millisecond
	checkInterval = 2 * time.Millisecond

	maxElections = 20
)

// cpuLimit limits each node to a quarter of a core under load. No node fails, so no publish may fail and leaders
// must stay.
func cpuLimit(ctx context.Context, s *harness.Stage, c *harness.Cluster, partitions, rate int, d time.Duration) error {
	if err := start(ctx, c, partitions); err != nil {
		return err
	}
	before, err := c.Terms(ctx)
	if err != nil {
		return err
	}
	l, err := startLoad(ctx, c, partitions, rate)
	if err != nil {
		return err
	}
	harness.Sleep(ctx, 5*time.Second)
	s.Say("%d partitions, %d messages/s: limiting each node to %v of CPU time in %v", partitions, rate, quota, period)
	limited, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	var limits errgroup.Group
	for _, n := range c.Nodes {
		limits.Go(func() error { return limitCPU(limited, s, n) })
	}
	failure := errors.Join(limits.Wait(), l.finish(s))
	elections, err := c.Elections(ctx, before)
	s.Say("%d elections or transfers", elections)
	if elections > maxElections {
		failure = errors.Join(failure, fmt.Errorf("%d elections; want at most %d", elections, maxElections))
	}
	return errors.Join(failure, err, c.Dead())
}

// limitCPU enforces the quota with SIGSTOP until ctx ends. Unlike a cgroup, that needs no privileges.
func limitCPU(ctx context.Context, s *harness.Stage, n *harness.Node) error {
	pid := n.Process().Cmd.Process.Pid
	first, err := cpuTime(pid)
	if err != nil {
		return err
	}
	began := time.Now()
	used, allowed := first, first
	var longestPause time.Duration
	for ctx.Err() == nil {
		end := time.Now().Add(period)
		allowed = min(allowed, used) + quota // an overrun is paid back, but an unused quota is lost
		for (used < allowed && time.Now().Before(end)) || time.Until(end) > maxPause {
			time.Sleep(checkInterval)
			if used, err = cpuTime(pid); err != nil {
				return err
			}
		}
		if pause := time.Until(end); pause > 0 {
			pausedAt := time.Now()
			n.Pause()
			time.Sleep(pause)
			n.Resume()
			longestPause = max(longestPause, time.Since(pausedAt))
		}
	}
	s.Say("%s used %.0f%% of a core, and paused for at most %v", n.ID,
		100*(used-first).Seconds()/time.Since(began).Seconds(), longestPause.Round(time.Millisecond))
	return nil
}
