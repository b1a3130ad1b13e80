package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	// maxGap is the longest pause between two steps of a fault.
	maxGap = 3 * time.Second
	// silenceTimeout is the longest default time that a client waits for a response: librdkafka's socket.timeout.ms.
	silenceTimeout = time.Minute
)

// fault is a procedure that injects a long fault into running clients, and heals it.
type fault struct {
	inject func(*processRun, context.Context) error
	// lateRoles are the consumers that it starts, in order.
	lateRoles  []string
	upgrades   bool // the cluster starts with the old binary
	needsStore bool
	recovers   bool
}

// faults are the values of FAULT in `make kafka-matrix`, with the seeds that select them:
//
//	stop, kill  1 and 6, 4 and 9  a node that leads partitions gets SIGTERM or SIGKILL, and stays down
//	upgrade     2 and 7           a rolling upgrade from the last release, a rollback, a second upgrade and its
//	                              finalization; a node then stays down
//	store       3 and 8           the object store answers 503, while three of the clients read a live topic together
//	                              with 225 evicted partitions
//	recover     5 and 10          two nodes are lost, and the third is recovered
//	pause       on request        a node is frozen, which adds a minute to the limit for progress
//
// Each seed also has a run with 40 seconds of short faults. During an upgrade, the limit for progress applies after
// each node's restart. Seeds 6 to 10 use TLS and a token. KAFKA=1 runs stop, kill and pause on three Apache Kafka
// nodes.
// The old Python clients need Python 3.11.
var faults = map[string]fault{
	"kill":    {inject: (*processRun).killNode, lateRoles: replays(1)},
	"stop":    {inject: (*processRun).stopNode, lateRoles: replays(1)},
	"pause":   {inject: (*processRun).pauseNode, lateRoles: replays(1)},
	"store":   {inject: (*processRun).failStore, lateRoles: []string{archiveReader}, needsStore: true},
	"recover": {inject: (*processRun).recoverQuorum, lateRoles: replays(1), recovers: true},
	"upgrade": {inject: (*processRun).upgradeTwice, lateRoles: replays(4), upgrades: true},
}

func replays(count int) (roles []string) {
	for i := range count {
		roles = append(roles, fmt.Sprint("replay", i+1))
	}
	return roles
}

// hold requires progress throughout a fault that leaves a quorum, also of a consumer that starts during it.
func (r *processRun) hold(ctx context.Context, state string, limit time.Duration) {
	r.requireProgress(ctx, state, limit, 0)
	r.startLateConsumer()
	r.requireProgress(ctx, state+", with a new consumer", limit, 0)
	// The clients have adapted by now, so they get less time.
	r.requireProgress(ctx, state+", later", limit/5, r.holdTime)
}

func (r *processRun) killNode(ctx context.Context) error {
	return r.keepDown(ctx, harness.Crash, "killed", r.limit)
}

func (r *processRun) stopNode(ctx context.Context) error {
	return r.keepDown(ctx, harness.GracefulStop, "stopped", r.limit)
}

func (r *processRun) pauseNode(ctx context.Context) error {
	return r.keepDown(ctx, harness.Freeze, "paused", silenceTimeout+r.limit)
}

func (r *processRun) keepDown(ctx context.Context, f harness.Fault, state string, limit time.Duration) error {
	r.pause(ctx)
	n, err := r.chooseLeader(ctx)
	if err != nil {
		return err
	}
	return f.Inject(ctx, n, func() error {
		r.hold(ctx, n.name+" is "+state, limit)
		return nil
	})
}

// failStore starts a consumer of the live topic and the archive while the store is down.
func (r *processRun) failStore(ctx context.Context) error {
	r.pause(ctx)
	r.store.isDown.Store(true)
	defer r.store.isDown.Store(false)
	r.hold(ctx, "the store is down", r.limit)
	for _, t := range r.fleet {
		if len(t.archived) > 0 {
			return fmt.Errorf("%s has read the archive without the store, so the outage tested nothing", t.client)
		}
	}
	return nil
}

// recoverQuorum loses two nodes, and continues from the third. That has every acknowledged record, so the clients'
// promises hold as under any other fault.
func (r *processRun) recoverQuorum(ctx context.Context) error {
	order := r.rng.Perm(nodeCount)
	survivor, first := r.tapedeck.Nodes[order[0]], r.tapedeck.Nodes[order[1]]
	first.Kill()
	// From here on, the survivor is in every quorum.
	r.requireProgress(ctx, first.ID+" is lost", r.limit, 0)
	r.pause(ctx)
	if err := r.tapedeck.Recover(ctx, survivor); err != nil {
		return err
	}
	r.stage.Say("the cluster continues from %s", survivor.ID)
	r.hold(ctx, "recovered", r.limit)
	if err := r.tapedeck.ReplaceLost(ctx, survivor); err != nil {
		return err
	}
	r.requireProgress(ctx, "the lost nodes are replaced", r.limit, 0)
	return nil
}

// upgradeTwice finalizes the second upgrade, and then keeps a node down.
func (r *processRun) upgradeTwice(ctx context.Context) error {
	if err := r.restartNodes(ctx, "upgrade", r.bin); err != nil {
		return err
	}
	if err := r.restartNodes(ctx, "rollback", r.old); err != nil {
		return err
	}
	if err := r.restartNodes(ctx, "second upgrade", r.bin); err != nil {
		return err
	}
	if err := harness.NewCLI(r.bin, r.tapedeck.Nodes...).RunAll(ctx, "cluster upgrade"); err != nil {
		return err
	}
	r.requireProgress(ctx, "finalized", r.limit, 0)
	return r.stopNode(ctx)
}

// restartNodes gives one node after the other a new binary, as docs/operations/upgrades.md describes.
// A replay starts while the nodes run different binaries.
func (r *processRun) restartNodes(ctx context.Context, step, bin string) error {
	for done, i := range r.rng.Perm(nodeCount) {
		n := r.tapedeck.Nodes[i]
		r.pause(ctx)
		replaceBinary := func() error {
			r.pause(ctx)
			n.Bin = bin
			return nil
		}
		if err := harness.GracefulStop.Inject(ctx, n, replaceBinary); err != nil {
			return err
		}
		if err := r.tapedeck.CLI().RunAll(ctx, "cluster wait"); err != nil {
			return err
		}
		if done == 0 {
			r.startLateConsumer()
		}
		r.requireProgress(ctx, fmt.Sprintf("%s of %s to %s", step, n.ID, filepath.Base(bin)), r.limit, 0)
	}
	return nil
}
