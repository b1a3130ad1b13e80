package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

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
	cfg := loadConfig{seeker: true, restarts: true, queue: s.features}
	if small != "" {
		c.Nodes[len(c.Nodes)-1].Data = filepath.Join(small, "data")
		// The small disk must hold what is not yet dropped.
		cfg.retention = 8 << 20
	}
	n, err := s.begin(ctx, c, cfg)
	if err != nil {
		return err
	}
	if small != "" {
		n.full = c.Nodes[len(c.Nodes)-1]
	}
	breaking, cancel := context.WithTimeout(ctx, s.time)
	defer cancel()
	if err := n.run(breaking); err != nil {
		return err
	}
	return n.end(ctx)
}

// begin applies the command line's options, starts the nodes and the loads, and waits until messages flow.
func (s *stage) begin(ctx context.Context, c *harness.Cluster, cfg loadConfig) (_ *nemesis, err error) {
	cfg.rate = s.rate
	cfg.size = cmp.Or(s.size, defaultSize)
	cfg.replicas = uint32(s.nodes)
	if s.tiered {
		c.Flags = append(c.Flags, "--object-store", "file://"+filepath.Join(s.Dir, "objects"))
		cfg.localRetention = durationpb.New(tieredLocalRetention)
	}
	if s.features {
		if s.loads, err = configureFeatures(s.Stage, c); err != nil {
			return nil, err
		}
	}
	if err := c.Start(ctx); err != nil {
		return nil, err
	}
	l := newLoad(cfg, c, s.seed)
	if err := l.define(ctx); err != nil {
		return nil, err
	}
	s.history = func() error { return l.keepHistory(s.Dir) }
	l.start()
	s.Defer(func() { l.stopWriters(); l.stopReaders() })
	s.Say("%d nodes, %d partitions of %d replicas, %d producers at %d messages/s", len(c.Nodes), partitions,
		cfg.replicas, producers, cfg.rate)
	if s.features {
		if err := s.loads.Start(ctx); err != nil {
			return nil, err
		}
	}
	kinds := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool {
		return s.faults != "" && !slices.Contains(strings.Split(s.faults, ","), f.name)
	})
	return &nemesis{stage: s, l: l, c: c, kinds: kinds, counts: map[string]int{}}, l.awaitProgress(ctx, time.Minute)
}

// end heals, stops the load, judges and prints.
func (n *nemesis) end(ctx context.Context) error {
	if n.features {
		if err := n.loads.Finish(ctx); err != nil {
			return err
		}
	}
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
	fmt.Printf("acknowledged %d, not acknowledged %d %v, delivered to subscribers %d, in the logs %d\n",
		l.acked.Load(), l.failed.Load(), l.failures, l.delivered.Load(), o.read)
	fmt.Printf("errors returned: %v; calls recorded: %d, of which on the default transport: %d\n",
		l.rec.reasons, len(l.rec.history.Ops), l.rec.direct.Load())
	fmt.Println("checkers:", o.report.Line())
}
