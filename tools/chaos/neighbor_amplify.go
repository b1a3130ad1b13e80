package main

import (
	"context"
	"errors"

	"github.com/tapedeck/tapedeck/internal/testkit/churn"
)

// Amplify runs the loads of package costload against the first node: the bursts, and then push delivery
// and compaction of the batches that expand most.
func (n *neighbors) Amplify(ctx context.Context) error {
	token, err := newPrincipal(ctx, n.cluster, "amplifying", "publish,consume,manage *")
	if err != nil {
		return err
	}
	denied, err := newPrincipal(ctx, n.cluster, "amplifying-denied")
	if err != nil {
		return err
	}
	target := &churn.CostTarget{Address: n.addresses[0], Kafka: n.broker, Dial: n.cluster.Security.Dial,
		Token: token, DeniedToken: denied, Replicas: 3}
	defer target.Close()
	// The bursts take turns, because together they would need more connections than a node has.
	for _, burst := range target.Bursts() {
		err = errors.Join(err, n.runAll(ctx, workloads{burst.Name: burst.Send}))
	}
	type reader = func(ctx context.Context, topic string, count int) error
	stored := func(shape churn.CostShape, read reader) func(context.Context, string) error {
		return func(ctx context.Context, topic string) error {
			if err := target.Store(ctx, topic, shape.Encode(), 1); err != nil {
				return err
			}
			return read(ctx, topic, 32)
		}
	}
	return errors.Join(err, n.runAll(ctx, workloads{
		"long-batch":   stored(churn.CostLong, target.Push),
		"many-records": stored(churn.CostMany, target.Compact),
	}))
}
