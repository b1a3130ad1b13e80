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
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// rollingUpgrade is the state of the upgrade scenario.
type rollingUpgrade struct {
	*nemesis
	oldBin, newBin string
}

type upgradeStep struct {
	name string
	node *harness.Node
	run  func(context.Context, *harness.Node) error
}

// upgrade takes three nodes from the last release to the current code under load. The load includes seeks, a
// filter, and a shared subscription with nacks and dead letters. The old CLI publishes and consumes
// throughout, and runs administrative commands after each step. The steps last at least -time together.
// The loads of -features start on the old release and run through all steps.
//
//  1. The nodes get the new release one by one. "cluster upgrade" must fail and name the remaining old
//     nodes.
//  2. A new node and then an old node are wiped while both peers run the other release. Each receives a
//     snapshot of every raft group and then leads the partitions.
//  3. One node writes a checkpoint, is killed, rolls back to the old release, and is upgraded again.
//  4. "cluster upgrade" finalizes.
//  5. The old release must refuse an upgraded directory and change nothing but the process ID in LOCK.
//     With an empty directory, it must not be admitted under an existing or a new name.
func (s *stage) upgrade(ctx context.Context) error {
	if s.nodes != 3 {
		return errors.New("-nodes: the upgrade scenario runs 3 nodes")
	}
	if _, err := os.Stat(s.oldBin); err != nil {
		return fmt.Errorf("%w; build the last release with: make build-releases", err)
	}
	c, err := s.NewCluster(s.nodes, "--segment-size", "1MiB")
	if err != nil {
		return err
	}
	for _, n := range c.Nodes {
		n.Bin = s.oldBin
	}
	n, err := s.begin(ctx, c, loadConfig{queue: true, seeker: true})
	if err != nil {
		return err
	}
	u := &rollingUpgrade{n, s.oldBin, s.Bin}
	err = u.withOldCLI(ctx, func(ctx context.Context) error { return u.runSteps(ctx, s.time) })
	if err != nil {
		return errors.Join(err, c.Dead())
	}
	return u.end(ctx)
}

// runSteps runs the steps of the upgrade, spread over at least minTime.
func (u *rollingUpgrade) runSteps(ctx context.Context, minTime time.Duration) error {
	n1, n2, n3 := u.c.Nodes[0], u.c.Nodes[1], u.c.Nodes[2]
	steps := []upgradeStep{
		{"install the new release", n1, u.install},
		{"transfer snapshots from old nodes to a new node", n1, u.transferSnapshots},
		{"install the new release", n2, u.install},
		{"transfer snapshots from new nodes to an old node", n3, u.transferSnapshots},
		{"install the new release", n3, u.install},
		{"roll back a directory that the new release created", n1, u.rollBack},
		{"install the new release again", n1, u.install},
		{"finalize", n2, u.finalize},
		{"start the old release after finalization", n2, u.excludeOldRelease},
	}
	began := time.Now()
	for i, step := range steps {
		due := began.Add(minTime * time.Duration(i+1) / time.Duration(len(steps)))
		if !harness.Sleep(ctx, time.Until(due)) {
			return ctx.Err()
		}
		u.Say("%s: %s", step.node.ID, step.name)
		err := step.run(ctx, step.node)
		if err == nil {
			err = administer(ctx, harness.NewCLI(u.oldBin, step.node))
		}
		if err != nil {
			return fmt.Errorf("%s: %s: %w", step.node.ID, step.name, err)
		}
	}
	return nil
}

// withOldCLI calls run while the old CLI publishes and consumes. The first error ends both.
func (u *rollingUpgrade) withOldCLI(ctx context.Context, run func(context.Context) error) error {
	old := harness.NewCLI(u.oldBin, u.c.Nodes...)
	if err := old.RunAll(ctx, "topic create "+cliTopic, "subscription create "+cliSubscription); err != nil {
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
	lines, err := exchange(ctx, old, done)
	if err != nil {
		fail(err)
	}
	if <-done; ctx.Err() != nil {
		return context.Cause(ctx)
	}
	r := newRaw(u.c.Nodes[0])
	r.topic = cliTopic
	_, stored, err := r.bounds(ctx, 0)
	if err == nil && stored != uint64(lines) {
		return fmt.Errorf("the old CLI published %d messages, but the topic holds %d", lines, stored)
	}
	u.Say("the old CLI published and consumed %d messages", lines)
	return err
}

func (u *rollingUpgrade) install(ctx context.Context, n *harness.Node) error {
	if err := n.Stop(); err != nil {
		return err
	}
	if err := u.startWith(ctx, n, u.newBin); err != nil {
		return err
	}
	return u.checkFinalizationRefused(ctx)
}

// rollBack makes the old release recover from a checkpoint and a journal of the new one.
func (u *rollingUpgrade) rollBack(ctx context.Context, n *harness.Node) error {
	if err := u.forceCheckpoint(ctx, n); err != nil {
		return err
	}
	n.Kill()
	if err := u.startWith(ctx, n, u.oldBin); err != nil {
		return err
	}
	return u.checkFinalizationRefused(ctx)
}

func (u *rollingUpgrade) startWith(ctx context.Context, n *harness.Node, bin string) error {
	n.Bin = bin
	if err := u.restore(ctx, n); err != nil {
		return err
	}
	return u.serveFrom(ctx, n)
}

// serveFrom waits for all replicas and makes n the leader of the load's partitions, so
// that clients depend on the state that it has just recovered or received.
func (u *rollingUpgrade) serveFrom(ctx context.Context, n *harness.Node) error {
	if err := harness.NewCLI(u.oldBin, u.c.Nodes...).RunAll(ctx, "cluster wait"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for p := range uint32(partitions) {
		for !slices.Contains(u.c.LedBy(ctx, topicName, n.ID), p) {
			err := n.Client.TransferLeader(ctx,
				&tapedeckv1.TransferLeaderRequest{Topic: topicName, Partition: p, ToNode: n.ID})
			if !harness.Sleep(ctx, 20*time.Millisecond) {
				return errors.Join(fmt.Errorf("%s did not become the leader of partition %d", n.ID, p), err)
			}
		}
	}
	return u.l.awaitProgress(ctx, time.Minute)
}

// transferSnapshots wipes n. A new replica always starts from its leader's snapshot, so n
// receives one for the metadata group, each coordinator and each partition.
func (u *rollingUpgrade) transferSnapshots(ctx context.Context, n *harness.Node) error {
	for _, peer := range u.c.Nodes {
		if peer != n && peer.Bin == n.Bin {
			return fmt.Errorf("%s runs the same release and could send the snapshots", peer.ID)
		}
	}
	if err := u.rebuildOne(ctx, n); err != nil {
		return err
	}
	return u.serveFrom(ctx, n)
}

// forceCheckpoint fills n's journal until n writes a checkpoint.
func (u *rollingUpgrade) forceCheckpoint(ctx context.Context, n *harness.Node) error {
	const (
		messageBytes = 60_000 // larger batches bypass the journal
		maxMessages  = 5000   // several times the journal's limit
	)
	old := harness.NewCLI(u.oldBin, u.c.Nodes...)
	if err := old.RunAll(ctx, "topic create filler"); err != nil {
		return err
	}
	req := &tapedeckv1.PublishRequest{Topic: "filler",
		Messages: []*tapedeckv1.Message{{Payload: make([]byte, messageBytes)}}}
	r := newRaw(n)
	var first []byte
	var lastErr error
	for i := range maxMessages {
		manifest, err := os.ReadFile(filepath.Join(n.Data, "MANIFEST"))
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		case i == 0:
			first = manifest
		case !bytes.Equal(manifest, first):
			u.Say("%s wrote a checkpoint", n.ID)
			return old.RunAll(ctx, "topic delete filler")
		}
		_, lastErr = r.pubsub.Publish(ctx, req)
	}
	return errors.Join(fmt.Errorf("no checkpoint after %d messages", maxMessages), lastErr)
}

// checkFinalizationRefused asks through every node, if an old node remains.
func (u *rollingUpgrade) checkFinalizationRefused(ctx context.Context) error {
	var blockers []string
	for _, n := range u.c.Nodes {
		if n.Bin != u.newBin {
			blockers = append(blockers, fmt.Sprintf("node %s supports only version %d", n.ID, compat.Floor))
		}
	}
	if len(blockers) == 0 {
		return nil
	}
	for _, n := range u.c.Nodes {
		if err := harness.NewCLI(u.newBin, n).ExpectRefusal(ctx, "cluster upgrade", blockers...); err != nil {
			return fmt.Errorf("through %s: %w", n.ID, err)
		}
	}
	u.Say("old nodes that block finalization: %d", len(blockers))
	return nil
}

func (u *rollingUpgrade) finalize(ctx context.Context, n *harness.Node) error {
	if err := harness.NewCLI(u.newBin, n).RunAll(ctx, "cluster upgrade"); err != nil {
		return err
	}
	finalized := fmt.Sprint("already at version ", compat.Latest())
	for _, peer := range u.c.Nodes {
		if err := harness.NewCLI(u.newBin, peer).ExpectOutput(ctx, "cluster upgrade", finalized); err != nil {
			return err
		}
	}
	return nil
}
