package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

func (n *neighbors) manyWorkers(ctx context.Context, topic string) error {
	const count, workers = 100_000, 50
	if err := n.create(ctx, topic, dataset{subscription: &subscription{Mode: shared}, count: count}); err != nil {
		return err
	}
	return n.consume(ctx, topic, workers, count, nil)
}

// pull waits up to one second for messages.
func (n *neighbors) pull(ctx context.Context, topic, member string, most uint32) (*tapedeckv1.PullResponse, error) {
	return neighborRetry(ctx, n.rpc.Pull, &tapedeckv1.PullRequest{
		Subscription: ref(topic), Member: member, MaxMessages: most, Wait: durationpb.New(time.Second),
	})
}

// busyKey holds the first of 2,000 messages of one key and waits for another key's message behind them.
func (n *neighbors) busyKey(ctx context.Context, topic string) error {
	const busy, pulls = 2000, 12
	long := durationpb.New(10 * time.Minute)
	if err := n.create(ctx, topic, dataset{
		subscription: &subscription{Mode: shared, KeyOrdered: true, AckDeadline: long, SessionTimeout: long},
		count:        busy + 1,
		message:      func(i int) *client.Message { return &client.Message{Key: fmt.Append(nil, i/busy)} },
	}); err != nil {
		return err
	}
	for i := range pulls {
		res, err := n.pull(ctx, topic, fmt.Sprint("worker-", i), 1)
		if err != nil || len(res.GetMessages()) > 0 && res.GetMessages()[0].GetOffset() == busy {
			return err
		}
	}
	return fmt.Errorf("the other key's message was not delivered in %d pulls", pulls)
}

// crashingWorker abandons every pull that contains the first of 100 messages. Only that message
// may be dead-lettered.
func (n *neighbors) crashingWorker(ctx context.Context, topic string) error {
	const count = 100
	dead := topic + "-dead"
	if err := errors.Join(n.create(ctx, dead, dataset{}), n.create(ctx, topic, dataset{
		count: count, subscription: &subscription{
			Mode: shared, MaxDeliveryAttempts: 3, DeadLetterTopic: dead, AckDeadline: durationpb.New(3 * time.Second),
		},
	})); err != nil {
		return err
	}
	acked := map[uint64]bool{}
	for crashes := 0; ; {
		res, err := n.pull(ctx, topic, fmt.Sprint("worker-", crashes), count)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(res.GetMessages(), func(m *tapedeckv1.PulledMessage) bool { return m.GetOffset() == 0 }) {
			crashes++
			continue
		}
		ack := &tapedeckv1.AckRequest{Subscription: ref(topic), Member: res.GetMember(), Generation: res.GetGeneration()}
		for _, m := range res.GetMessages() {
			ack.Offsets = append(ack.Offsets, &tapedeckv1.AckOffsets{Offsets: []uint64{m.GetOffset()}})
			acked[m.GetOffset()] = true
		}
		if len(ack.Offsets) > 0 {
			if _, err := n.client.Ack(ctx, ack); err != nil {
				return err
			}
		}
		letters, err := n.client.Fetch(ctx, client.FetchRequest{Topic: dead})
		switch {
		case err != nil:
			return err
		case letters.HighWatermark > 1:
			return fmt.Errorf("%d dead letters, want 1", letters.HighWatermark)
		case letters.HighWatermark == 1 && len(acked) == count-1:
			return nil
		}
	}
}

// handlerError restarts a subscriber whose handler fails. Each run must see a higher attempt.
func (n *neighbors) handlerError(mode tapedeckv1.Mode) func(context.Context, string) error {
	return func(ctx context.Context, topic string) error {
		if err := n.create(ctx, topic, dataset{subscription: &subscription{Mode: mode}, count: 1}); err != nil {
			return err
		}
		failure := errors.New("the handler failed")
		var last uint32
		for range 3 {
			err := n.consume(ctx, topic, 1, 1, func(_ context.Context, m *client.Message) error {
				if m.Attempt <= last {
					return fmt.Errorf("attempt %d follows attempt %d", m.Attempt, last)
				}
				last = m.Attempt
				return failure
			})
			if !errors.Is(err, failure) {
				return err
			}
		}
		return nil
	}
}

// longNack delays a message for ten minutes; see stillDelayed.
func (n *neighbors) longNack(mode tapedeckv1.Mode) func(context.Context, string) error {
	return func(ctx context.Context, topic string) error {
		if err := n.create(ctx, topic, dataset{subscription: &subscription{Mode: mode}, count: 1}); err != nil {
			return err
		}
		return n.consume(ctx, topic, 1, 1, func(_ context.Context, m *client.Message) error {
			m.Nack(10 * time.Minute)
			return nil
		})
	}
}

func (n *neighbors) stillDelayed(ctx context.Context, topic string) error {
	for range 12 { // seconds, which is longer than the session timeout
		res, err := n.pull(ctx, topic, "observer", 1)
		if err != nil {
			return err
		}
		if len(res.GetMessages()) > 0 {
			return errors.New("the message was redelivered before its nack delay ended")
		}
	}
	return nil
}

// concurrentHandlers blocks the handlers of one partition until 20 of them run at once.
func (n *neighbors) concurrentHandlers(ctx context.Context, topic string) error {
	const count, concurrency = 200, 20
	if err := n.create(ctx, topic, dataset{subscription: &subscription{Mode: shared}, count: count}); err != nil {
		return err
	}
	var started atomic.Int64
	all := make(chan struct{})
	return n.consume(ctx, topic, 1, count, func(context.Context, *client.Message) error {
		if started.Add(1) == concurrency {
			close(all)
		}
		select {
		case <-all:
			return nil
		case <-time.After(20 * time.Second):
			return fmt.Errorf("%d handlers run at once, want %d", started.Load(), concurrency)
		}
	}, client.WithConcurrency(concurrency))
}
