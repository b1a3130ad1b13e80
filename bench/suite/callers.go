package main

import (
	"context"
	"sync"

	"github.com/tapedeck/tapedeck/bench/internal/workload"
	"github.com/tapedeck/tapedeck/client"
)

// callerTopic publishes as the handlers of a service do: each caller waits for its result before it sends again.
type callerTopic struct {
	*topic
	queue   chan []*workload.Message
	next    []*workload.Message // the messages of the next request so far
	callers sync.WaitGroup
}

// sender makes one call.
type sender func(ctx context.Context, caller int, messages []*workload.Message) error

func newCallerTopic(ctx context.Context, base *topic, send sender) *callerTopic {
	callers := base.spec.Window / base.spec.PerRequest
	t := &callerTopic{topic: base, queue: make(chan []*workload.Message, callers)}
	for caller := range callers {
		t.callers.Go(func() {
			for messages := range t.queue {
				err := send(ctx, caller, messages)
				for _, m := range messages {
					m.Done(err)
				}
			}
		})
	}
	return t
}

func (t *callerTopic) Publish(_ context.Context, m *workload.Message) error {
	t.next = append(t.next, m)
	if len(t.next) == t.spec.PerRequest {
		t.Flush()
	}
	return nil
}

// Flush implements workload.Flusher.
func (t *callerTopic) Flush() {
	if len(t.next) > 0 {
		t.queue <- t.next
		t.next = make([]*workload.Message, 0, t.spec.PerRequest)
	}
}

func (t *callerTopic) Delete(ctx context.Context) error {
	close(t.queue)
	t.callers.Wait()
	return t.topic.Delete(ctx)
}

// publishAndWait is the sender of the Go client.
func (t *topic) publishAndWait(ctx context.Context, _ int, messages []*workload.Message) error {
	_, err := t.producers[0].Publish(ctx, &client.Message{Key: messages[0].Key, Payload: messages[0].Payload})
	return err
}
