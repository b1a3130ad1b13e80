package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
	"github.com/tapedeck/tapedeck/client"
)

const idlePartitions = 1000

// idle says what partitions cost that nobody uses, on three nodes that did nothing else.
func idle(ctx context.Context, req *workload.Request, cl *cluster, c *client.Client) (*bench.Result, error) {
	before, err := memory("VmRSS:", cl.pids())
	if err != nil {
		return nil, err
	}
	const topic = "bench-idle"
	if _, err := bench.MakeTopic(ctx, c, topic, idlePartitions, nodeCount); err != nil {
		return nil, err
	}
	if err := led(ctx, c, topic); err != nil {
		return nil, err
	}
	meter := bench.ProcessMeter(cl.pids)
	r := &bench.Result{Name: "idle", Kind: "idle"}
	for range req.Rounds {
		began := time.Now()
		from, err := meter(ctx)
		if err != nil {
			return nil, err
		}
		select {
		case <-time.After(req.Duration):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		to, err := meter(ctx)
		if err != nil {
			return nil, err
		}
		r.Rounds = append(r.Rounds, bench.Figures{Seconds: time.Since(began).Seconds(), NodesCPU: to.CPU - from.CPU})
	}
	after, err := memory("VmRSS:", cl.pids())
	if err != nil {
		return nil, err
	}
	r.Summarize()
	r.Notes = []string{fmt.Sprintf(
		"%d idle partitions use %.1f %% of a core in total and %.0f KiB of memory each, per node",
		idlePartitions, 100*r.Median.NodesCPU/r.Median.Seconds/nodeCount, (after-before)/nodeCount/idlePartitions/1024)}
	return r, nil
}

// led waits until each partition has a leader.
func led(ctx context.Context, c *client.Client, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		got, err := c.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
		without := 0
		for _, p := range got.GetPartitions() {
			if p.GetError() != nil {
				without++
			}
		}
		if err == nil && without == 0 {
			return nil
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%d partitions have no leader: %w", without, ctx.Err())
		}
	}
}

// memory sums a field of the status files of processes, in bytes.
func memory(field string, pids []int) (sum float64, err error) {
	for _, pid := range pids {
		b, err := os.ReadFile(filepath.Join("/proc", fmt.Sprint(pid), "status"))
		if err != nil {
			return 0, err
		}
		_, rest, _ := strings.Cut(string(b), field)
		var kib float64
		if _, err := fmt.Sscan(rest, &kib); err != nil {
			return 0, fmt.Errorf("memory of process %d: %w", pid, err)
		}
		sum += kib * 1024
	}
	return sum, nil
}
