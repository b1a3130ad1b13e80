//go:build integration

package replay

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func newClient(cfg client.Config, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(apptest.KafkaBrokers(cfg)...), kgo.Dialer(cfg.Dial))...)
}

// ProduceSync ignores its context while the outcome of a batch is unknown, so a crashed function cannot return.
func TestCrashInsideProduceSync(t *testing.T) {
	apptest.Run(t, apptest.Options{Kafka: true, Nodes: 1, Timeout: time.Minute}, func(t *testing.T, c *apptest.Cluster) {
		var running atomic.Int32
		c.CreateTopic("events", 1)
		c.GoWithConfig(func(ctx context.Context, cfg client.Config) error {
			running.Add(1)
			defer running.Add(-1)
			cl, err := newClient(cfg)
			if err != nil {
				return err
			}
			defer cl.Close()
			for err == nil {
				err = cl.ProduceSync(ctx, &kgo.Record{Topic: "events"}).FirstErr()
				time.Sleep(200 * time.Millisecond)
			}
			return err
		})
		c.StartFaults(apptest.CrashAfterPublish)
		for running.Load() < 2 {
			if c.Context().Err() != nil {
				t.Fatal("the function was never restarted beside its crashed instance")
			}
			time.Sleep(time.Second)
		}
	})
}

// The added member must satisfy the real assignor, which then takes partitions from the service and returns them.
func TestRebalanceMovesPartitions(t *testing.T) {
	options := apptest.Options{Kafka: true, Nodes: 1, Timeout: time.Minute}
	apptest.Run(t, options, func(t *testing.T, c *apptest.Cluster) {
		var owned atomic.Int32
		count := func(sign int32) func(context.Context, *kgo.Client, map[string][]int32) {
			return func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
				owned.Add(sign * int32(len(partitions["events"])))
			}
		}
		awaitOwned := func(want int32) {
			for owned.Load() != want {
				if c.Context().Err() != nil {
					t.Fatalf("the service has %d partitions, want %d", owned.Load(), want)
				}
				time.Sleep(10 * time.Millisecond)
			}
		}
		c.CreateTopic("events", 4)
		cl, err := newClient(c.ClientConfig(), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("events"),
			kgo.OnPartitionsAssigned(count(1)), kgo.OnPartitionsRevoked(count(-1)))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		awaitOwned(4)
		c.Publish("events", "", "starts the faults")
		c.StartFaults(apptest.Rebalance)
		awaitOwned(2)
		c.Publish("events", "", "meets the fault")
		c.Heal()
		awaitOwned(4)
	})
}
