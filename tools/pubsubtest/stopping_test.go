//go:build integration

package pubsubtest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
)

// TestIntegrationReceiveAgain cancels Receive during a backlog, and calls it again on the same Subscriber. The library
// does not read what its last stream has got, and the next one has the same client ID.
func TestIntegrationReceiveAgain(t *testing.T) {
	t.Parallel()
	const limit, calls = 100, 4
	c := googleClient(t, startDev(t))
	jobs := createTopic(t, c, "jobs")
	subscriber := createSubscription(t, c, subscription("jobs", "jobs"))
	subscriber.ReceiveSettings.MaxOutstandingMessages = limit
	messages := make([]*pubsub.Message, 10*limit*calls)
	for i := range messages {
		messages[i] = &pubsub.Message{Data: fmt.Append(nil, i)}
	}
	publish(t, jobs, messages...)

	for call := range calls {
		// The unread messages stay leased for ten seconds, so a call that waits for them gets none.
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		var handled atomic.Int64
		// One slow job keeps the stream open, while the acks of the others make room for messages that are not read.
		err := subscriber.Receive(ctx, func(_ context.Context, m *pubsub.Message) {
			if handled.Add(1) == 3*limit {
				cancel()
				time.Sleep(time.Second)
			}
			m.Ack()
		})
		cancel()
		check(t, err)
		if handled.Load() < 3*limit {
			t.Errorf("call %d has handled %d messages", call+1, handled.Load())
		}
	}
}
