package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

type subscriptionSettings = tapedeckv1.CreateSubscriptionRequest

// inEachMode simulates a test with an ordered, a shared and a key-ordered subscription.
func inEachMode(t *testing.T, test func(*testing.T, *client.Client, *subscriptionSettings)) {
	for _, mode := range []string{"ordered", "shared", "key-ordered"} {
		settings := &subscriptionSettings{KeyOrdered: mode == "key-ordered"}
		if mode != "ordered" {
			settings.Mode = tapedeckv1.Mode_MODE_SHARED
		}
		t.Run(mode, func(t *testing.T) { simulate(t, func(t *testing.T, c *client.Client) { test(t, c, settings) }) })
	}
}

// publishSteadily publishes to "jobs" with a pause after each message. The keys cycle through 16.
func publishSteadily(t *testing.T, c *client.Client, count int, pause time.Duration) {
	t.Helper()
	p, err := c.NewProducer(t.Context(), "jobs")
	for i := 0; i < count && err == nil; i++ {
		err = p.PublishAsync(t.Context(), &client.Message{Key: fmt.Append(nil, i%16)}, nil)
		time.Sleep(pause)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func runBatches(t *testing.T, s *client.Subscriber, size int, f func([]*client.Message) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		err := s.RunBatch(ctx, size, func(_ context.Context, batch []*client.Message) error { return f(batch) })
		if err != nil {
			t.Error(err)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// The simulator checks the order and the overlap of the calls.
func TestBatchesKeepUpWithLiveTraffic(t *testing.T) {
	for _, concurrency := range []int{1, 2} {
		t.Run(fmt.Sprint(concurrency), func(t *testing.T) {
			inEachMode(t, func(t *testing.T, c *client.Client, settings *subscriptionSettings) {
				const count = 60
				backlog(t, c, settings, 8, 1, 0)
				var handled atomic.Int64
				s := subscriber(t, c, client.WithConcurrency(concurrency))
				defer runBatches(t, s, 500, func(batch []*client.Message) error {
					time.Sleep(300 * time.Millisecond)
					handled.Add(int64(len(batch)))
					return nil
				})()
				publishSteadily(t, c, count, 30*time.Millisecond)
				waitUntil(t, time.Second, "all are handled", func() bool { return handled.Load() == count })
			})
		})
	}
}

func TestAHungBatchStopsOnlyItsPartition(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &subscriptionSettings{}, 4, 40, 40)
		var others atomic.Int64
		release := make(chan struct{})
		defer runBatches(t, subscriber(t, c, client.WithConcurrency(4)), 500, func(batch []*client.Message) error {
			if slices.ContainsFunc(batch, func(m *client.Message) bool { return m.Partition == 0 }) {
				<-release
			}
			others.Add(1)
			return nil
		})()
		defer close(release)
		waitUntil(t, 2*time.Second, "three partitions are handled", func() bool { return others.Load() == 3 })
	})
}

func TestAHungBatchOfManyPartitionsLeavesRoomForTheOthers(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		const partitions = 16
		backlog(t, c, &subscriptionSettings{}, partitions, 1, 0)
		p, err := c.NewProducer(t.Context(), "jobs")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = p.Close(t.Context()) }()
		publish := func(count int) {
			messages := make([]*client.Message, count)
			for i := range messages {
				messages[i] = &client.Message{Key: fmt.Append(nil, i)}
			}
			if _, err := p.PublishBatch(t.Context(), messages); err != nil {
				t.Fatal(err)
			}
		}
		var hung, others atomic.Int64 // partitions
		release := make(chan struct{})
		publish(100)
		s := subscriber(t, c, client.WithConcurrency(2), client.WithBuffer(200))
		defer runBatches(t, s, 500, func(batch []*client.Message) error {
			inBatch := map[uint32]bool{}
			for _, m := range batch {
				inBatch[m.Partition] = true
				if m.Offset == 100 {
					others.Add(1)
				}
			}
			if len(inBatch) > 4 && hung.CompareAndSwap(0, int64(len(inBatch))) {
				<-release
			}
			return nil
		})()
		defer close(release)
		waitUntil(t, 5*time.Second, "a batch hangs", func() bool { return hung.Load() > 0 })
		publish(150 * partitions)
		waitUntil(t, 20*time.Second, "the other partitions go on", func() bool {
			return hung.Load()+others.Load() == partitions
		})
	})
}

func TestAPoisonMessageTakesNoOtherPartitionsAlong(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		const count = 40
		backlog(t, c, &subscriptionSettings{MaxDeliveryAttempts: 3, DeadLetterTopic: "dead"}, 4, count, count)
		var handled atomic.Int64
		isPoison := func(m *client.Message) bool { return m.Partition == 0 && m.Offset == 0 }
		// The wait lets the redeliveries of all partitions meet.
		s := subscriber(t, c, client.WithContinueOnError(func(error) {}), client.WithBatchWait(3*time.Second))
		defer runBatches(t, s, 500, func(batch []*client.Message) error {
			if slices.ContainsFunc(batch, isPoison) {
				return errors.New("poison")
			}
			handled.Add(int64(len(batch)))
			return nil
		})()
		waitUntil(t, 20*time.Second, "all but one are handled", func() bool { return handled.Load() >= count-1 })
	})
}

func TestBatchWait(t *testing.T) {
	inEachMode(t, func(t *testing.T, c *client.Client, settings *subscriptionSettings) {
		backlog(t, c, settings, 4, 1, 0)
		sizes := make(chan int, 25)
		s := subscriber(t, c, client.WithConcurrency(2), client.WithBatchWait(5*time.Second))
		defer runBatches(t, s, 10, func(batch []*client.Message) error {
			sizes <- len(batch)
			return nil
		})()
		publishSteadily(t, c, 25, 50*time.Millisecond)
		time.Sleep(2 * time.Second)
		if len(sizes) != 2 {
			t.Errorf("%d batches before the wait is over; want the 2 full ones", len(sizes))
		}
		time.Sleep(4 * time.Second)
		if len(sizes) != 3 || [3]int{<-sizes, <-sizes, <-sizes} != [3]int{10, 10, 5} {
			t.Error("the batches do not have 10, 10 and 5 messages")
		}
	})
}

func TestABacklogDoesNotWaitForBatchesThatCannotFill(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &subscriptionSettings{MaxInFlightPerMember: 2}, 1, 1, 20)
		s := subscriber(t, c, client.WithBatchWait(5*time.Second))
		defer runBatches(t, s, 10, func([]*client.Message) error { return nil })()
		waitUntil(t, 9*time.Second, "all is acked", isDrained(t, c))
	})
}

func TestBatchWaitIsRefusedWhereItHasNoEffect(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &subscriptionSettings{}, 1, 1, 1)
		s := subscriber(t, c, client.WithBatchWait(-time.Second))
		errs := []error{
			s.Run(t.Context(), func(context.Context, *client.Message) error { return errors.New("handled") }),
			s.RunBatch(t.Context(), 1, func(context.Context, []*client.Message) error { return errors.New("handled") }),
		}
		for _, err := range s.Messages(t.Context()) {
			errs = append(errs, err)
			break
		}
		for _, err := range errs {
			if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Field != "WithBatchWait" {
				t.Errorf("got %v", err)
			}
		}
	})
}

func TestAnAckInABatchDoesNotPassAFailureOfItsKey(t *testing.T) {
	failures := map[string]func([]*client.Message) error{
		"nack, then ack": func(batch []*client.Message) error {
			batch[0].Nack(client.NackNow)
			batch[1].Ack()
			if batch[2].AckAndWait(context.Background()) == nil {
				t.Error("an ack behind a nack was confirmed")
			}
			return nil
		},
		"ack, then an error": func(batch []*client.Message) error {
			batch[2].Ack()
			return errors.New("failed")
		},
	}
	for name, fail := range failures {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *client.Client) {
				backlog(t, c, &subscriptionSettings{Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true}, 1, 1, 3)
				var offsets []uint64
				s := subscriber(t, c, client.WithContinueOnError(func(error) {}))
				stop := runBatches(t, s, 3, func(batch []*client.Message) error {
					isFirst := len(offsets) == 0
					for _, m := range batch {
						offsets = append(offsets, m.Offset)
					}
					if isFirst {
						return fail(batch)
					}
					return nil
				})
				waitUntil(t, 20*time.Second, "all is acked", isDrained(t, c))
				stop()
				if !slices.Equal(offsets, []uint64{0, 1, 2, 0, 1, 2}) {
					t.Errorf("handled %v", offsets)
				}
			})
		})
	}
}
