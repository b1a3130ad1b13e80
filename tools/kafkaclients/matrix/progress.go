package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// recordsUnderWay is how many records of a producer can have been stored before a fault, but not yet reported.
// An outcome for one of those shows no progress.
const recordsUnderWay = partitions

// progressGoal returns, for each producer, the lowest number of a record that counts as progress from now on.
func progressGoal(producers map[string]promise, o *observed) map[string]int {
	goal := map[string]int{}
	for role := range producers {
		goal[role] = o.lastAcked(role) + 1 + recordsUnderWay
	}
	return goal
}

// stalled lists the producers and groups that have not reached the goal, each with its partitions.
// On every partition, each producer must get a record acknowledged, and each group must read one of each producer.
func stalled(goal map[string]int, o *observed) (stalls []string) {
	behind := map[string][]int32{}
	for partition := range int32(partitions) {
		for role, number := range goal {
			s := stream{role, partition}
			if o.ackedEnds[s] <= number {
				behind["producer "+role] = append(behind["producer "+role], partition)
				continue // the groups have nothing to read
			}
			for group, ends := range o.readEnds {
				if ends[s] <= number {
					behind["group "+group] = append(behind["group "+group], partition)
				}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(behind)) {
		stalls = append(stalls, fmt.Sprint(name, " on partitions ", slices.Compact(behind[name])))
	}
	return stalls
}

// awaitProgress waits until nothing is stalled.
func (t *trial) awaitProgress(ctx context.Context, timeout time.Duration) error {
	t.observe()
	goal := progressGoal(t.producers, t.observed)
	err := t.await(ctx, timeout, func() bool { return len(stalled(goal, t.observed)) == 0 })
	if err != nil {
		return fmt.Errorf("no progress of %s: %w", strings.Join(stalled(goal, t.observed), ", "), err)
	}
	return nil
}
