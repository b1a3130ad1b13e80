package client_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
)

// besideAHungPartition returns the time for 4,000 small messages, while a handler hangs at the first of some others.
func besideAHungPartition(t *testing.T, hungCount, hungBytes int, opts ...client.SubscriberOption) time.Duration {
	const count = 4000
	var took time.Duration
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &subscriptionSettings{}, 4, 1, 0)
		p, err := c.NewProducer(t.Context(), "jobs")
		if err != nil {
			t.Fatal(err)
		}
		publish := func(partition, bytes int) {
			m := &client.Message{Payload: make([]byte, bytes)}
			if err := p.PublishTo(t.Context(), uint32(partition), m, nil); err != nil {
				t.Fatal(err)
			}
		}
		var handled atomic.Int64
		s := subscriber(t, c, append(opts, client.WithConcurrency(4))...)
		defer runInBackground(t, s, func(ctx context.Context, m *client.Message) error {
			if m.Partition == 0 {
				<-ctx.Done()
			}
			handled.Add(1)
			return ctx.Err()
		})()
		for range hungCount {
			publish(0, hungBytes)
		}
		time.Sleep(2 * time.Second)

		start := time.Now()
		for i := range count {
			publish(1+i%3, 1)
		}
		waitUntil(t, time.Minute, "the other partitions are handled", func() bool { return handled.Load() == count })
		took = time.Since(start)
		if err := p.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
	return took
}

func TestOneLargeMessageDoesNotSlowOtherPartitions(t *testing.T) {
	small, large := besideAHungPartition(t, 1, 1), besideAHungPartition(t, 1, 900_000)
	if large > small+100*time.Millisecond {
		t.Errorf("the other partitions take %v beside a large message, and %v beside a small one", large, small)
	}
}

func TestABacklogOfLargeMessagesLeavesRoomForOtherPartitions(t *testing.T) {
	if took := besideAHungPartition(t, 150, 2000, client.WithBufferBytes(256<<10)); took > 2*time.Second {
		t.Errorf("the other partitions take %v", took)
	}
}
