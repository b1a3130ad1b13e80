package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// smallDisk is the size of the file system that is filled.
const smallDisk = 200 << 20

// smallFlags make nodes think of the small disk as one of usual size.
func smallFlags() []string {
	return []string{"--disk-low", "48MiB", "--disk-high", "64MiB", "--segment-size", "4MiB"}
}

// random breaks things by the seed for the time given.
func (s *stage) random(ctx context.Context) error {
	var small string
	if s.tmpfs {
		small = filepath.Join(s.Dir, "small")
		if undo, err := mountTmpfs(small, smallDisk); err == nil {
			s.Defer(undo)
		} else {
			s.Say("skipping disk-full faults: %v", err)
			small = ""
		}
	}
	c, err := s.NewCluster(s.nodes, append(smallFlags(), scrubFlags()...)...)
	if err != nil {
		return err
	}
	cfg := loadConfig{producers: 4, rate: s.rate, size: 400, replicas: uint32(s.nodes), consumers: 2,
		seeker: true, reader: true, restarts: true, queue: s.features}
	s.configureTiering(c, &cfg)
	var loads *featureLoads
	if s.features {
		if loads, err = configureFeatures(s.Stage, c); err != nil {
			return err
		}
	}
	if small != "" {
		c.Nodes[len(c.Nodes)-1].Data = filepath.Join(small, "data")
		// The small disk must hold what is not yet dropped.
		cfg.retention = 8 << 20
	}
	n, err := s.begin(ctx, c, cfg)
	if err == nil && s.features {
		err = loads.Start(ctx)
	}
	if err != nil {
		return err
	}
	if small != "" {
		n.full = c.Nodes[len(c.Nodes)-1]
	}
	breaking, cancel := context.WithTimeout(ctx, s.time)
	defer cancel()
	if err = n.run(breaking); err == nil && s.features {
		err = loads.Finish(ctx)
	}
	if err != nil {
		return err
	}
	return n.end(ctx)
}

// steady is a load without clients that end.
func (s *stage) steady(replicas, consumers int) loadConfig {
	return loadConfig{producers: 4, rate: s.rate, size: 400, replicas: uint32(replicas), consumers: consumers,
		reader: true}
}

// begin starts nodes and load, and waits until messages flow.
func (s *stage) begin(ctx context.Context, c *harness.Cluster, cfg loadConfig) (*nemesis, error) {
	if err := c.Start(ctx); err != nil {
		return nil, err
	}
	return s.load(ctx, c, cfg)
}

// load starts a load on a running cluster and waits until messages flow.
func (s *stage) load(ctx context.Context, c *harness.Cluster, cfg loadConfig) (*nemesis, error) {
	l := newLoad(cfg, c, s.seed)
	if err := l.define(ctx); err != nil {
		return nil, err
	}
	s.history = func() error { return l.keepHistory(s.Dir) }
	l.start()
	s.Defer(func() { l.stopWriters(); l.stopReaders() })
	s.Say("%d nodes, %d partitions of %d replicas, %d producers at %d messages/s", len(c.Nodes), partitions,
		cfg.replicas, cfg.producers, cfg.rate)
	kinds := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool {
		return s.faults != "" && !slices.Contains(strings.Split(s.faults, ","), f.name)
	})
	return &nemesis{stage: s, l: l, c: c, kinds: kinds, counts: map[string]int{}}, l.awaitProgress(ctx, time.Minute)
}

// end heals, stops the load, judges and prints.
func (n *nemesis) end(ctx context.Context) error {
	if err := n.c.AwaitWhole(ctx, wholePatience, nil); err != nil {
		return err
	}
	n.Say("all healed; reading to the end")
	o, err := n.l.finish(ctx, n.Dir)
	if err != nil {
		return err
	}
	n.Say("read back through every node: %d messages", o.read)
	if n.tiered {
		n.Say("all were evicted: %s in the object store, %s downloaded to read them",
			harness.Size(o.tiered), harness.Size(o.downloaded))
	}
	n.print(o)
	if err := n.c.Dead(); err != nil {
		o.problem("%v", err)
	}
	if len(o.problems) > 0 {
		return errors.New("FAILED\n  " + strings.Join(o.problems, "\n  "))
	}
	for _, x := range n.c.Nodes {
		if err := x.Stop(); err != nil {
			return err
		}
	}
	fmt.Println("ok")
	return nil
}

// print shows what a run did and found.
func (n *nemesis) print(o *outcome) {
	l := n.l
	var kinds []string
	for _, name := range slices.Sorted(maps.Keys(n.counts)) {
		kinds = append(kinds, fmt.Sprintf("%s %d", name, n.counts[name]))
	}
	if len(kinds) > 0 {
		fmt.Println("faults:", strings.Join(kinds, ", "))
	}
	fmt.Printf("acknowledged %d · lost %d · duplicates %d · order violations %d\n",
		o.acked, o.lost, o.duplicates, o.disorder)
	if o.trimmed > 0 {
		fmt.Printf("deleted by retention: %d\n", o.trimmed)
	}
	fmt.Printf("not acknowledged %d %v, delivered to subscribers %d, in the logs %d\n",
		l.failed.Load(), l.failures, l.delivered.Load(), o.read)
	fmt.Printf("errors returned: %v; calls recorded: %d, of which on the default transport: %d\n",
		l.rec.reasons, len(l.rec.history.Ops), l.rec.direct.Load())
	if len(n.failovers) > 0 {
		fmt.Printf("killed leaders: %d, longest time without an acknowledged publish p50 %d ms, max %d ms\n",
			len(n.failovers), harness.Percentile(n.failovers, 50).Milliseconds(),
			harness.Percentile(n.failovers, 100).Milliseconds())
	}
	if len(n.rebuilds) > 0 {
		var all rebuild
		for _, r := range n.rebuilds {
			all.bytes += r.bytes
			all.took += r.took
		}
		fmt.Printf("rebuilt nodes: %d, copied %s in %v, %s/s\n", len(n.rebuilds), harness.Size(all.bytes),
			all.took.Round(time.Millisecond), harness.Size(all.speed()))
	}
	fmt.Println("checkers:", o.report.Line())
}
