package main

import (
	"context"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/bench/internal/workload"
	"github.com/tapedeck/tapedeck/client"
)

// batchMessages is the size of the slices that PublishBatch and RunBatch's handler get.
const batchMessages = 1024

// batchTopic uses the batch APIs of the Go client.
type batchTopic struct {
	*topic
	mu      sync.Mutex
	pending []*workload.Message
}

func newBatchTopic(t *topic) workload.Topic { return &batchTopic{topic: t} }

func (t *batchTopic) Publish(ctx context.Context, m *workload.Message) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pending == nil {
		t.pending = make([]*workload.Message, 0, batchMessages)
		time.AfterFunc(20*time.Millisecond, func() { // for the last messages
			t.mu.Lock()
			defer t.mu.Unlock()
			if len(t.pending) > 0 && t.pending[0] == m {
				t.flush(ctx)
			}
		})
	}
	if t.pending = append(t.pending, m); len(t.pending) == batchMessages {
		t.flush(ctx)
	}
	return nil
}

func (t *batchTopic) flush(ctx context.Context) {
	batch := t.pending
	t.pending = nil
	go func() {
		messages := make([]*client.Message, len(batch))
		for i, m := range batch {
			messages[i] = &t.slotOf(m).message
			messages[i].Key, messages[i].Payload = m.Key, m.Payload
		}
		_, err := t.producers[0].PublishBatch(ctx, messages)
		for _, m := range batch {
			m.Done(err)
		}
	}()
}

func (t *batchTopic) Subscribe(ctx context.Context, name string) (workload.Subscription, error) {
	sub, err := t.topic.Subscribe(ctx, name)
	sub.(*subscription).run = func(stop context.Context, subscriber *client.Subscriber, handle func([]byte)) error {
		return subscriber.RunBatch(stop, batchMessages, func(_ context.Context, messages []*client.Message) error {
			for _, m := range messages {
				handle(m.Payload)
			}
			return nil
		})
	}
	return sub, err
}
