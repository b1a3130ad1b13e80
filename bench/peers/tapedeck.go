package main

import (
	"context"
	"math/rand/v2"

	"github.com/tapedeck/tapedeck/bench/internal/workload"
	"github.com/tapedeck/tapedeck/internal/harness"
)

// serveKafkaAPI is the driver process for Tapedeck's Kafka listener. It runs the same client as serveKafka.
func serveKafkaAPI(binary, dir string) error {
	ctx, stage := context.Background(), harness.New(binary, dir, rand.Uint64())
	defer stage.Close()
	cluster, err := stage.NewCluster(workload.Replicas)
	if err != nil {
		return err
	}
	k := &kafka{awaitDeletion: func(ctx context.Context, _ string) error { return workload.AwaitNoSegments(ctx, dir) }}
	if k.brokers, err = workload.FreeAddresses(workload.Replicas); err != nil {
		return err
	}
	for i, n := range cluster.Nodes {
		n.Flags = []string{"--kafka-listen", k.brokers[i]}
	}
	if err := cluster.Start(ctx); err != nil {
		return err
	}
	for _, n := range cluster.Nodes {
		k.Cmds = append(k.Cmds, n.Process().Cmd)
	}
	r := &workload.Runner{Broker: k}
	if err := r.WarmUp(ctx); err != nil {
		return err
	}
	return workload.Serve(k, "", r.Run)
}
