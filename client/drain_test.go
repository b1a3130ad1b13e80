package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

func TestAStoppingSubscriberPassesItsOtherWorkOn(t *testing.T) {
	t.Run("Shutdown", func(t *testing.T) {
		inEachMode(t, func(t *testing.T, c *client.Client, settings *subscriptionSettings) {
			testDrain(t, c, settings, func(stopping context.Context, s *client.Subscriber, work func(*client.Message)) error {
				stopped := make(chan error)
				context.AfterFunc(stopping, func() { stopped <- s.Shutdown(t.Context()) })
				err := s.Run(t.Context(), func(ctx context.Context, m *client.Message) error {
					work(m)
					return ctx.Err()
				})
				return errors.Join(err, <-stopped)
			})
		})
	})
	t.Run("canceled loop", func(t *testing.T) {
		inEachMode(t, func(t *testing.T, c *client.Client, settings *subscriptionSettings) {
			testDrain(t, c, settings, func(stopping context.Context, s *client.Subscriber, work func(*client.Message)) error {
				for m, err := range s.Messages(stopping) {
					if err != nil {
						return err
					}
					work(m)
				}
				return nil
			})
		})
	})
}

// testDrain stops a subscriber whose one handler outlasts the ack deadline.
func testDrain(t *testing.T, c *client.Client, settings *subscriptionSettings,
	consume func(stopping context.Context, s *client.Subscriber, work func(*client.Message)) error,
) {
	const partitions, count = 4, 32
	settings.AckDeadline = durationpb.New(3 * time.Second)
	backlog(t, c, settings, partitions, 16, count)
	stopping, stop := context.WithCancel(t.Context())
	started, release, ended := make(chan *client.Message, count), make(chan struct{}), make(chan error)
	first := subscriber(t, c)
	go func() {
		ended <- consume(stopping, first, func(m *client.Message) {
			started <- m
			<-release
		})
	}()
	slow := <-started
	time.Sleep(time.Second)
	stop()

	var handled atomic.Int64
	defer runInBackground(t, subscriber(t, c), func(_ context.Context, m *client.Message) error {
		if m.Attempt != 1 {
			t.Errorf("offset %d of partition %d has attempt %d", m.Offset, m.Partition, m.Attempt)
		}
		handled.Add(1)
		return nil
	})()
	publishSteadily(t, c, count, 10*time.Millisecond)
	waiting := 0 // the slow message, and those that must follow it
	for i := range 2 * count {
		key := fmt.Append(nil, i%16)
		sharesPartition := client.PartitionFor(key, partitions, tapedeckv1.KeyHash_KEY_HASH_MURMUR2) == slow.Partition
		isOrdered := settings.GetMode() != tapedeckv1.Mode_MODE_SHARED
		if (isOrdered && sharesPartition) || (settings.GetKeyOrdered() && bytes.Equal(key, slow.Key)) {
			waiting++
		}
	}
	free := int64(2*count - max(waiting, 1))
	waitUntil(t, time.Second, "the other member has the rest", func() bool { return handled.Load() == free })
	time.Sleep(5 * time.Second)
	if handled.Load() != free {
		t.Errorf("the other member has handled %d messages; want %d", handled.Load(), free)
	}

	close(release)
	if err := <-ended; err != nil {
		t.Error(err)
	}
	waitUntil(t, 2*time.Second, "all is acked", isDrained(t, c))
	if len(started) > 0 || handled.Load() != 2*count-1 {
		t.Errorf("%d more calls while stopping, and %d by the other member", len(started), handled.Load())
	}
}
