package main

import (
	"context"
	"fmt"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// settlingPerPartition lets the nodes balance their leaders and write their first checkpoint.
const settlingPerPartition = 3 * time.Millisecond

// idle says what partitions cost that nobody uses, on three nodes that did nothing else.
func (b *tapedeck) idle(ctx context.Context, req *workload.Request) (*bench.Result, error) {
	before, err := b.memory("VmRSS")
	if err != nil {
		return nil, err
	}
	const topic = "bench-idle"
	partitions := req.Spec.Partitions
	if _, err := bench.MakeTopic(ctx, b.client, topic, uint32(partitions), nodeCount); err != nil {
		return nil, err
	}
	if err := b.awaitLeaders(ctx, topic); err != nil {
		return nil, err
	}
	if err := workload.Sleep(ctx, time.Duration(partitions)*settlingPerPartition); err != nil {
		return nil, err
	}
	r := &bench.Result{Name: "idle", Kind: "idle"}
	for range req.Rounds {
		var used workload.Cost
		began := time.Now()
		if err := used.Add(ctx, b.PIDs, func() error { return workload.Sleep(ctx, req.Duration) }); err != nil {
			return nil, err
		}
		r.Rounds = append(r.Rounds, bench.Figures{Seconds: time.Since(began).Seconds(), NodesCPU: used.NodesCPU})
	}
	after, err := b.memory("VmRSS")
	if err != nil {
		return nil, err
	}
	r.Summarize()
	r.Notes = []string{fmt.Sprintf(
		"%d idle partitions use %.1f %% of a core in total and %.0f KiB of memory each, per node",
		partitions, 100*r.Median.NodesCPU/r.Median.Seconds/nodeCount, (after-before)/nodeCount/float64(partitions)/1024)}
	return r, nil
}

// awaitLeaders waits until each partition has a leader.
func (b *tapedeck) awaitLeaders(ctx context.Context, topic string) error {
	return b.Cluster.Await(ctx, time.Minute, func(ctx context.Context) error {
		got, err := b.client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
		for _, p := range got.GetPartitions() {
			if p.GetError() != nil {
				return fmt.Errorf("partition %d has no leader", p.GetPartition())
			}
		}
		return err
	})
}

// memory sums a field of the nodes' status, in bytes.
func (b *tapedeck) memory(field string) (sum float64, _ error) {
	for _, n := range b.Cluster.Nodes {
		bytes := n.Process().Memory(field)
		if bytes == 0 {
			return 0, fmt.Errorf("cannot read %s of node %s", field, n.ID)
		}
		sum += float64(bytes)
	}
	return sum, nil
}
