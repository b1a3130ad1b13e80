package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	// failoverRate keeps the disks in use, and leaves most of many partitions idle.
	failoverRate  = 100
	failoverLimit = 10 * time.Second
	pollInterval  = 20 * time.Millisecond
)

// failure is a way to lose a node.
type failure struct {
	name  string
	cause func(context.Context, *harness.Node) (undo func() error, err error)
}

var failures = []failure{
	{"kill", func(ctx context.Context, n *harness.Node) (func() error, error) {
		n.Kill()
		return func() error { return n.Start(ctx) }, nil
	}},
	{"freeze", func(_ context.Context, n *harness.Node) (func() error, error) {
		n.Pause()
		return func() error { n.Resume(); return nil }, nil
	}},
	{"stalled disk", func(_ context.Context, n *harness.Node) (func() error, error) {
		return stallDisk(filepath.Dir(n.Data))
	}},
}

// livenessFailover measures how long it takes until other nodes lead all groups of a failed one. Each node must have
// its data directory at the top of a file system of its own.
func livenessFailover(ctx context.Context, s *harness.Stage, c *harness.Cluster, partitions, rounds int) error {
	if err := start(ctx, c, partitions); err != nil {
		return err
	}
	l, err := startLoad(ctx, c, partitions, failoverRate)
	if err != nil {
		return err
	}
	for _, f := range failures {
		var times []time.Duration
		for round := range rounds {
			took, err := failOnce(ctx, s, c, f, round)
			if err != nil {
				return errors.Join(fmt.Errorf("%s: %w", f.name, err), l.finish(s))
			}
			times = append(times, took.Round(time.Millisecond))
		}
		s.Say("%s, %d partitions: %v; median %v", f.name, partitions, fmt.Sprint(times), harness.Percentile(times, 50))
	}
	return errors.Join(l.finish(s), c.Dead())
}

func failOnce(ctx context.Context, s *harness.Stage, c *harness.Cluster, f failure, round int) (time.Duration, error) {
	victim, observer := c.Nodes[round%len(c.Nodes)], c.Nodes[(round+1)%len(c.Nodes)]
	harness.Sleep(ctx, time.Second+time.Duration(s.RNG.Int64N(int64(time.Second))))
	undo, err := f.cause(ctx, victim)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	err = awaitOtherLeaders(ctx, observer, victim)
	took := time.Since(began)
	if err = errors.Join(err, undo()); err != nil {
		return 0, err
	}
	return took, awaitBalance(ctx, c)
}

func awaitOtherLeaders(ctx context.Context, observer, victim *harness.Node) error {
	for began := time.Now(); ; {
		asked := time.Now()
		status, err := observer.Client.GetCluster(ctx)
		missing := ledBy(status, victim.ID) + ledBy(status, "")
		if err == nil && missing == 0 {
			return nil
		}
		// The status of many partitions is costly, and must leave the nodes time for the elections.
		pause := max(pollInterval, 2*time.Since(asked))
		if time.Since(began) > failoverLimit || !harness.Sleep(ctx, pause) {
			return errors.Join(fmt.Errorf("%d groups have no new leader after %v", missing, failoverLimit), err)
		}
	}
}
