package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// rollingUpgrade is the state of the upgrade scenario.
type rollingUpgrade struct {
	*nemesis
	oldBin, newBin string
	between        []string       // releases that n2 runs on its way from oldBin to newBin
	versions       map[string]int // the cluster version that each binary supports
}

type upgradeStep struct {
	name string
	node *node
	run  func(context.Context, *node) error
}

// upgrade takes three nodes from a release to the current code under load.
func (s *stage) upgrade(ctx context.Context) error {
	if s.nodes != 3 {
		return errors.New("-nodes: the upgrade scenario runs 3 nodes")
	}
	old := strings.Split(s.oldBin, ",")
	versions, err := supportedVersions(ctx, slices.Concat(old, []string{s.bin}))
	if err != nil {
		return fmt.Errorf("%w; build the releases with: make build-releases", err)
	}
	c, err := s.cluster(ctx, s.nodes, "--segment-size", "1MiB")
	if err != nil {
		return err
	}
	for _, n := range c.nodes {
		n.bin = old[0]
	}
	cfg := s.steady(s.nodes, 2)
	cfg.queue, cfg.seeker = true, true
	s.configureTiering(c, &cfg)
	l, err := s.begin(ctx, c, cfg)
	if err != nil {
		return err
	}
	u := &rollingUpgrade{s.nemesis(l, c), old[0], s.bin, old[1:], versions}
	if err := u.withOldCLI(ctx, func(ctx context.Context) error { return u.runSteps(ctx, s.time) }); err != nil {
		return errors.Join(err, c.dead())
	}
	return s.end(ctx, l, u.nemesis)
}

// supportedVersions asks each binary for its highest cluster version.
func supportedVersions(ctx context.Context, bins []string) (map[string]int, error) {
	versions := map[string]int{}
	for _, bin := range bins {
		out, err := cli{bin: bin}.run(ctx, "version", "")
		version := 1 // which does not print it
		if _, rest, ok := strings.Cut(out, "supports cluster version "); ok {
			_, err = fmt.Sscanf(rest, "%d", &version)
		}
		if err != nil {
			return nil, err
		}
		versions[bin] = version
	}
	return versions, nil
}

// runSteps runs the steps of the upgrade, spread over at least minTime.
func (u *rollingUpgrade) runSteps(ctx context.Context, minTime time.Duration) error {
	n1, n2, n3 := u.c.nodes[0], u.c.nodes[1], u.c.nodes[2]
	steps := []upgradeStep{
		{"install the new release", n1, u.install},
		{"transfer snapshots from old nodes to a new node", n1, u.transferSnapshots},
		{"install the next releases", n2, u.installBetween},
		{"transfer snapshots from newer nodes to an old node", n3, u.transferSnapshots},
		{"install the new release", n2, u.install},
		{"install the new release", n3, u.install},
		{"roll back a directory that the new release created", n1, u.rollBack},
		{"install the new release again", n1, u.install},
		{"finalize", n2, u.finalize},
		{"start the old release after finalization", n2, u.excludeOldRelease},
	}
	began := time.Now()
	for i, step := range steps {
		due := began.Add(minTime * time.Duration(i+1) / time.Duration(len(steps)))
		if !sleep(ctx, time.Until(due)) {
			return ctx.Err()
		}
		u.say("%s: %s", step.node.id, step.name)
		err := step.run(ctx, step.node)
		if err == nil {
			err = cli{u.oldBin, []*node{step.node}}.administer(ctx)
		}
		if err != nil {
			return fmt.Errorf("%s: %s: %w", step.node.id, step.name, err)
		}
	}
	return nil
}

// withOldCLI calls run while the old CLI publishes and consumes. The first error ends both.
func (u *rollingUpgrade) withOldCLI(ctx context.Context, run func(context.Context) error) error {
	old := cli{u.oldBin, u.c.nodes}
	if err := old.runAll(ctx, "topic create "+cliTopic, "subscription create "+cliSubscription); err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := run(ctx); err != nil {
			fail(err)
		}
	}()
	lines, err := old.exchange(ctx, done)
	if err != nil {
		fail(err)
	}
	if <-done; ctx.Err() != nil {
		return context.Cause(ctx)
	}
	r := newRaw(u.c.nodes[0])
	r.topic = cliTopic
	_, stored, err := r.bounds(ctx, 0)
	if err == nil && stored != uint64(lines) {
		return fmt.Errorf("the old CLI published %d messages, but the topic holds %d", lines, stored)
	}
	u.say("the old CLI published and consumed %d messages", lines)
	return err
}

func (u *rollingUpgrade) install(ctx context.Context, n *node) error {
	return u.switchTo(ctx, n, u.newBin)
}

// installBetween makes the cluster a mix of three releases, if there are that many.
func (u *rollingUpgrade) installBetween(ctx context.Context, n *node) error {
	if len(u.between) == 0 {
		return u.install(ctx, n)
	}
	for _, bin := range u.between {
		if err := u.switchTo(ctx, n, bin); err != nil {
			return err
		}
	}
	return nil
}

func (u *rollingUpgrade) switchTo(ctx context.Context, n *node, bin string) error {
	if n.bin == bin {
		return nil
	}
	if err := n.stop(); err != nil {
		return err
	}
	if err := u.startWith(ctx, n, bin); err != nil {
		return err
	}
	return u.checkGates(ctx)
}

// rollBack makes the old release recover from a checkpoint and a journal of the new one.
func (u *rollingUpgrade) rollBack(ctx context.Context, n *node) error {
	if err := u.forceCheckpoint(ctx, n); err != nil {
		return err
	}
	n.kill()
	if err := u.startWith(ctx, n, u.oldBin); err != nil {
		return err
	}
	return u.checkGates(ctx)
}

func (u *rollingUpgrade) startWith(ctx context.Context, n *node, bin string) error {
	n.bin = bin
	if err := u.restore(ctx, n); err != nil {
		return err
	}
	return u.serveFrom(ctx, n)
}

// serveFrom waits for all replicas and makes n the leader of the load's partitions, so
// that clients depend on the state that it has just recovered or received.
func (u *rollingUpgrade) serveFrom(ctx context.Context, n *node) error {
	if err := (cli{u.oldBin, u.c.nodes}).runAll(ctx, "cluster wait"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for p := range uint32(partitions) {
		for !slices.Contains(u.c.ledBy(ctx, n.id), p) {
			err := n.client.TransferLeader(ctx,
				&tapedeckv1.TransferLeaderRequest{Topic: topicName, Partition: p, ToNode: n.id})
			if !sleep(ctx, 20*time.Millisecond) {
				return errors.Join(fmt.Errorf("%s did not become the leader of partition %d", n.id, p), err)
			}
		}
	}
	return u.l.awaitProgress(ctx, time.Minute)
}

// transferSnapshots wipes n. A new replica always starts from its leader's snapshot, so n
// receives one for the metadata group, each coordinator and each partition.
func (u *rollingUpgrade) transferSnapshots(ctx context.Context, n *node) error {
	for _, peer := range u.c.nodes {
		if peer != n && peer.bin == n.bin {
			return fmt.Errorf("%s runs the same release and could send the snapshots", peer.id)
		}
	}
	if err := u.rebuildOne(ctx, n, nil); err != nil {
		return err
	}
	return u.serveFrom(ctx, n)
}

// forceCheckpoint fills n's journal until n writes a checkpoint.
func (u *rollingUpgrade) forceCheckpoint(ctx context.Context, n *node) error {
	const (
		messageBytes = 60_000 // larger batches bypass the journal
		maxMessages  = 5000   // several times the journal's limit
	)
	old := cli{u.oldBin, u.c.nodes}
	if err := old.runAll(ctx, "topic create filler"); err != nil {
		return err
	}
	req := &tapedeckv1.PublishRequest{Topic: "filler",
		Messages: []*tapedeckv1.Message{{Payload: make([]byte, messageBytes)}}}
	r := newRaw(n)
	var first []byte
	var lastErr error
	for i := range maxMessages {
		manifest, err := os.ReadFile(filepath.Join(n.data, "MANIFEST"))
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		case i == 0:
			first = manifest
		case !bytes.Equal(manifest, first):
			u.say("%s wrote a checkpoint", n.id)
			return old.runAll(ctx, "topic delete filler")
		}
		_, lastErr = r.pubsub.Publish(ctx, req)
	}
	return errors.Join(fmt.Errorf("no checkpoint after %d messages", maxMessages), lastErr)
}

// checkGates checks that finalization is refused through any node while an older node
// remains, and that a cluster at version 1 refuses the features of version 2.
func (u *rollingUpgrade) checkGates(ctx context.Context) error {
	var blockers []string
	for _, n := range u.c.nodes {
		if n.bin != u.newBin {
			blockers = append(blockers, fmt.Sprintf("node %s supports only version %d", n.id, u.versions[n.bin]))
		}
	}
	for _, n := range u.c.nodes {
		c := cli{u.newBin, []*node{n}}
		var err error
		if u.versions[n.bin] == 1 { // it has no such command
			err = c.expectRefusal(ctx, "cluster upgrade", "node "+n.id)
		} else if len(blockers) > 0 {
			err = c.expectRefusal(ctx, "cluster upgrade", blockers...)
		}
		if u.versions[u.oldBin] == 1 && n.bin != u.oldBin {
			err = errors.Join(err,
				c.expectRefusal(ctx, "topic create archive --retention forever", "tapedeck cluster upgrade"),
				c.expectRefusal(ctx, "topic update "+topicName+" --retention forever", "tapedeck cluster upgrade"))
		}
		if err != nil {
			return fmt.Errorf("through %s: %w", n.id, err)
		}
	}
	u.say("older nodes that block finalization: %d", len(blockers))
	return nil
}

func (u *rollingUpgrade) finalize(ctx context.Context, n *node) error {
	err := cli{u.newBin, []*node{n}}.runAll(ctx, "cluster upgrade",
		"topic create archive --retention forever", "topic update "+topicName+" --retention forever",
		"topic update "+cliTopic+" --retention forever")
	if err != nil {
		return err
	}
	for _, peer := range u.c.nodes {
		err = errors.Join(err, cli{u.newBin, []*node{peer}}.expectOutput(ctx, "cluster upgrade",
			fmt.Sprint("already at version ", u.versions[u.newBin])))
		for _, topic := range []string{"archive", topicName} {
			err = errors.Join(err, cli{u.newBin, []*node{peer}}.expectOutput(ctx, "topic get "+topic, "forever"),
				cli{u.oldBin, []*node{peer}}.expectOutput(ctx, "topic get "+topic, topic))
		}
	}
	return err
}
