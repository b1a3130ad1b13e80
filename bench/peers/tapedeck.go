package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// serveKafkaAPI is the driver process for Tapedeck's Kafka listener. It runs the same client as serveKafka.
func serveKafkaAPI(binary, dir string, secured bool) error {
	ctx := context.Background()
	n, err := workload.StartNodes(ctx, workload.NodesConfig{Binary: binary, Dir: dir, Secured: secured, Kafka: true})
	if err != nil {
		return err
	}
	defer n.Close()
	k := &kafka{brokers: n.Kafka}
	k.awaitDeletion = func(ctx context.Context, _ string) error { return workload.AwaitNoSegments(ctx, dir) }
	for _, node := range n.Cluster.Nodes {
		k.Cmds = append(k.Cmds, node.Process().Cmd)
	}
	if security := n.Cluster.Security; security != nil {
		token, err := security.LoadConfig().TokenSource(ctx)
		if err != nil {
			return err
		}
		k.security = []kgo.Opt{kgo.Dialer(security.Dial), kgo.SASL(plain.Auth{User: "load", Pass: token}.AsMechanism())}
	}
	r := &workload.Runner{Broker: k, Profile: n.Profile, Counters: n.Counters}
	if err := r.WarmUp(ctx); err != nil {
		return err
	}
	return workload.Serve(k, "", r.Run)
}
