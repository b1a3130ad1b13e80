package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// measure fills one partition with distinct keys, restarts the nodes, and reports the cost of compacting it.
func (r *compactedRun) measure(ctx context.Context, nodes, keys int) (err error) {
	if r.cluster, err = r.NewCluster(nodes); err != nil {
		return err
	}
	r.latest = make([]uint32, keys)
	var quiet, busy time.Duration
	return sequence(ctx, r.connect,
		func(ctx context.Context) error {
			return r.create(ctx, 1, &tapedeckv1.Cleanup{MinCompactionLag: durationpb.New(time.Hour)})
		},
		func(ctx context.Context) error { return r.publish(ctx, keys, false) },
		func(ctx context.Context) error {
			r.cluster.Stop()
			return errors.Join(r.cluster.Launch(ctx), r.cluster.AwaitWhole(ctx, patience, nil))
		},
		func(ctx context.Context) (err error) {
			quiet, err = r.p99During(ctx, func(ctx context.Context) error {
				harness.Sleep(ctx, 30*time.Second)
				return nil
			})
			return err
		},
		func(ctx context.Context) (err error) {
			busy, err = r.p99During(ctx, r.compactAll)
			r.Say("publish p99: %v quiet, %v during compaction (ratio %.2f)", quiet, busy, float64(busy)/float64(quiet))
			return err
		},
		r.compare)
}

// p99During publishes one message at a time to another topic while work runs, and reports the nodes' peak memory.
func (r *compactedRun) p99During(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
	if _, err := r.client.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: "live"}); err != nil {
		return 0, err
	}
	p, err := r.client.NewProducer(ctx, "live")
	if err == nil {
		_, err = p.Publish(ctx, &client.Message{Payload: make([]byte, payloadBytes)})
	}
	if err != nil {
		return 0, err
	}
	done := make(chan error, 1)
	go func() { done <- work(ctx) }()
	var latencies []time.Duration
	for len(latencies) == 0 || err == nil && len(done) == 0 {
		began := time.Now()
		_, err = p.Publish(ctx, &client.Message{Payload: make([]byte, payloadBytes)})
		latencies = append(latencies, time.Since(began))
		harness.Sleep(ctx, 2*time.Millisecond)
	}
	for _, n := range r.cluster.Nodes {
		r.Say("peak resident memory of %s: %s", n.ID, harness.Size(n.Process().Memory("VmHWM")))
	}
	slices.Sort(latencies)
	return latencies[len(latencies)*99/100].Round(10 * time.Microsecond), errors.Join(err, <-done, p.Close(ctx))
}
