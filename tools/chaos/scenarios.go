package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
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

// loseMachines takes nodes away for good, data and all, under load: as many as
// the topic survives.
func (s *stage) loseMachines(ctx context.Context, nodes, lost int) error {
	c, err := s.NewCluster(nodes)
	if err != nil {
		return err
	}
	n, err := s.begin(ctx, c, s.steady(nodes, 2))
	if err != nil {
		return err
	}
	harness.Sleep(ctx, 5*time.Second)
	before, err := c.Describe(ctx)
	if err != nil {
		return err
	}
	order := s.RNG.Perm(nodes)
	var gone []*harness.Node
	identities := map[string]harness.Identity{}
	var measures []func()
	for _, i := range order[:lost] {
		x := c.Nodes[i]
		gone = append(gone, x)
		identities[x.ID] = harness.IdentityOf(before, x.ID)
		measures = append(measures, n.crash(ctx, x))
		if err := x.Wipe(); err != nil {
			return err
		}
		s.Say("rm -r the data of %s", x.ID)
	}
	if err := n.l.awaitProgress(ctx, 30*time.Second); err != nil {
		return err
	}
	s.Say("publishing continues with %d of %d nodes", nodes-lost, nodes)
	harness.Sleep(ctx, 6*time.Second)
	if err := s.atRisk(ctx, c.Nodes[order[nodes-1]], true); err != nil {
		return err
	}
	if err := n.replace(ctx, gone, identities); err != nil {
		return err
	}
	for _, m := range measures {
		m()
	}
	after, err := c.Describe(ctx)
	if err != nil {
		return err
	}
	for _, x := range gone {
		s.Say("%s rejoined: it had %d replicas and now has %d new ones", x.ID, len(identities[x.ID].Replicas),
			len(harness.IdentityOf(after, x.ID).Replicas))
	}
	if err := s.atRisk(ctx, c.Nodes[order[nodes-1]], false); err != nil {
		return err
	}
	harness.Sleep(ctx, 3*time.Second)
	return n.end(ctx)
}

// atRisk asks GetTopic and expects an answer; it may take a moment to become true.
func (s *stage) atRisk(ctx context.Context, n *harness.Node, want bool) error {
	return n.Cluster.Await(ctx, 30*time.Second, func(ctx context.Context) error {
		t, err := n.Client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topicName})
		if err != nil || t.GetDurability().GetAtRisk() != want {
			return errors.Join(fmt.Errorf("GetTopic does not say at_risk %v: %v", want, t.GetDurability()), err)
		}
		s.Say("GetTopic says at_risk %v", want)
		return nil
	})
}

// killLeader kills whoever leads most partitions, again and again, and wants
// publishing to go on within failoverBound.
func (s *stage) killLeader(ctx context.Context) error {
	c, err := s.NewCluster(s.nodes)
	if err != nil {
		return err
	}
	n, err := s.begin(ctx, c, s.steady(s.nodes, 1))
	if err != nil {
		return err
	}
	for end := time.Now().Add(s.time); time.Now().Before(end) && ctx.Err() == nil; {
		harness.Sleep(ctx, 2*time.Second)
		most := c.Nodes[0]
		for _, x := range c.Nodes {
			if len(c.LedBy(ctx, topicName, x.ID)) > len(c.LedBy(ctx, topicName, most.ID)) {
				most = x
			}
		}
		n.counts["kill"]++
		measure := n.crash(ctx, most)
		harness.Sleep(ctx, 5*time.Second)
		if err := n.restore(ctx, most); err != nil {
			return err
		}
		measure()
		if err := c.AwaitWhole(ctx, wholePatience, nil); err != nil {
			return err
		}
	}
	err = n.end(ctx)
	if worst := harness.Percentile(n.failovers, 100); worst > failoverBound {
		err = errors.Join(err, fmt.Errorf("publishing paused for %v; the limit is %v", worst, failoverBound))
	}
	return err
}

// failoverBound is how long publishing may pause when a leader dies.
const failoverBound = 3 * time.Second

// diskFull gives every node a small file system, fills them by publishing, and
// heals them by a change of retention, without restarting anything.
func (s *stage) diskFull(ctx context.Context) error {
	for i := range s.nodes {
		undo, err := mountTmpfs(filepath.Join(s.Dir, fmt.Sprintf("small%d", i+1)), smallDisk)
		if err != nil {
			return err
		}
		s.Defer(undo)
	}
	c, err := s.NewCluster(s.nodes, smallFlags()...)
	if err != nil {
		return err
	}
	for i, x := range c.Nodes {
		x.Data = filepath.Join(s.Dir, fmt.Sprintf("small%d", i+1), "data")
	}
	n, err := s.begin(ctx, c, loadConfig{producers: 4, rate: max(s.rate, 4000), size: 4000, replicas: uint32(s.nodes),
		consumers: 1, reader: true})
	if err != nil {
		return err
	}
	n.counts["full"]++
	if err := n.l.awaitFull(ctx); err != nil {
		return err
	}
	before := n.l.delivered.Load()
	s.Say("publishes fail with DISK_FULL; reads continue")
	reader := newRaw(c.Nodes[0])
	if _, messages, err := reader.readLog(ctx, 0); err != nil {
		return fmt.Errorf("reading from a full disk: %w", err)
	} else {
		s.Say("read %d messages of partition 0 from its start", len(messages))
	}
	harness.Sleep(ctx, 3*time.Second)
	bytes := uint64(2 << 20)
	admin := n.l.newClient(false, c.Addresses()...)
	defer admin.Close()
	change := &tapedeckv1.UpdateTopicRequest{Topic: topicName, RetentionBytes: &bytes, Force: true}
	if _, err := admin.UpdateTopic(ctx, change); err != nil {
		return fmt.Errorf("change the retention of a full cluster: %w", err)
	}
	healing := time.Now()
	s.Say("retention is now %s per partition", harness.Size(int64(bytes)))
	if err := n.l.awaitProgress(ctx, 90*time.Second); err != nil {
		return err
	}
	s.Say("publishing resumed after %v without a restart; %d messages were delivered meanwhile",
		time.Since(healing).Round(time.Millisecond), n.l.delivered.Load()-before)
	return n.end(ctx)
}

// awaitFull waits until publishes are refused for lack of room.
func (l *load) awaitFull(ctx context.Context) error {
	return l.cluster.Await(ctx, 3*time.Minute, func(context.Context) error {
		l.rec.mu.Lock()
		defer l.rec.mu.Unlock()
		if l.rec.reasons["DISK_FULL"] <= 20 {
			return errors.New("no publish was refused with DISK_FULL")
		}
		return nil
	})
}

// flood publishes as fast as it goes with one follower stopped, and watches how
// much memory the nodes take.
func (s *stage) flood(ctx context.Context) error {
	c, err := s.NewCluster(s.nodes)
	if err != nil {
		return err
	}
	c.Env = append(os.Environ(), fmt.Sprintf("GOMEMLIMIT=%d", floodLimit))
	n, err := s.begin(ctx, c, loadConfig{producers: 4, size: 8000, replicas: uint32(s.nodes)})
	if err != nil {
		return err
	}
	stopped := c.Nodes[len(c.Nodes)-1]
	stopped.Pause()
	s.Say("%s is stopped (SIGSTOP); flooding the others", stopped.ID)
	peak := map[string]int64{}
	end := time.Now().Add(s.time)
	for time.Now().Before(end) && harness.Sleep(ctx, 200*time.Millisecond) {
		for _, x := range c.Nodes {
			peak[x.ID] = max(peak[x.ID], x.Process().Memory("VmRSS"))
		}
		if err := c.Dead(); err != nil {
			return err
		}
	}
	acked := n.l.acked.Load()
	stopped.Resume()
	s.Say("flooded for %v: %d messages acknowledged, %d/s", s.time, acked, int64(float64(acked)/s.time.Seconds()))
	worst := int64(0)
	for _, x := range c.Nodes {
		s.Say("%s: at most %s resident", x.ID, harness.Size(peak[x.ID]))
		worst = max(worst, peak[x.ID])
	}
	if worst > floodLimit {
		return fmt.Errorf("a node used %s; the limit is %s", harness.Size(worst), harness.Size(floodLimit))
	}
	s.Say("memory stayed within %s", harness.Size(floodLimit))
	return n.end(ctx)
}

// floodLimit is the memory that the nodes are configured with in a flood, and
// hold themselves to.
const floodLimit = 1 << 30
