package main

import (
	"context"
	"errors"
	"maps"
	"slices"
)

// recoverQuorum loses two nodes, and continues from the third. That has every acknowledged record, so the clients'
// promises hold as under any other fault.
func (r *processRun) recoverQuorum(ctx context.Context) error {
	r.fleet.each("before the recovery", func(t *trial) error { return t.fillQuietPartition(ctx) })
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
	r.fleet.each("start in the gap", func(t *trial) error { return t.setQuietPosition(ctx, gapReader, quietEnd+5) })
	r.startLateConsumer()
	r.requireProgress(ctx, "the lost nodes are replaced", r.limit, 0)
	r.fleet.each("the quiet partition", func(t *trial) error { return t.endQuietPartition(ctx) })
	return nil
}

// fillQuietPartition returns when the running groups have committed its records.
func (t *trial) fillQuietPartition(ctx context.Context) error {
	if err := t.writeQuiet(ctx, firstOffset, quietEnd); err != nil {
		return err
	}
	if err := t.awaitQuietRecord(ctx, quietEnd-1, dynamicGroup, staticGroup); err != nil {
		return err
	}
	if err := t.awaitNoQuietLag(ctx, dynamicMember, staticMember); err != nil {
		return err
	}
	for group, reads := range t.quiet {
		t.committedQuiet[group] = maps.Clone(reads)
	}
	return nil
}

// endQuietPartition checks the lags while the gap ends the log, and then that every group gets a record after it.
func (t *trial) endQuietPartition(ctx context.Context) error {
	replay := replays(1)[0]
	if err := t.awaitNoQuietLag(ctx, dynamicMember, staticMember, replay, gapReader); err != nil {
		return err
	}
	if err := t.writeQuiet(ctx, quietEnd, quietEnd+1); err != nil {
		return err
	}
	groups := slices.Sorted(maps.Keys(t.quiet))
	failure := t.awaitQuietRecord(ctx, quietEnd, groups...)
	for _, group := range groups {
		first := quietEnd
		if group == replay {
			first = firstOffset
		}
		failure = errors.Join(failure, judgeQuiet(group, first, t.committedQuiet[group], t.quiet[group]))
	}
	return failure
}
