//go:build integration

package pubsubtest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// TestIntegrationNackKeepsAKeyInOneSubscriber nacks the first message of each key while two subscribers run.
func TestIntegrationNackKeepsAKeyInOneSubscriber(t *testing.T) {
	t.Parallel()
	const keys, perKey = 6, 5
	n := startDev(t)
	c := googleClient(t, n)
	orders := createTopic(t, c, "orders")
	billing := subscription("billing", "orders")
	billing.EnableMessageOrdering = true
	createSubscription(t, c, billing)

	var mu sync.Mutex
	running, last := map[string]bool{}, map[string]string{}
	for range 2 {
		receive(t, googleClient(t, n).Subscriber("billing"), 1000, func(m *pubsub.Message) {
			mu.Lock()
			if running[m.OrderingKey] {
				t.Errorf("key %s runs in both subscribers", m.OrderingKey)
			}
			running[m.OrderingKey] = true
			mu.Unlock()
			time.Sleep(100 * time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			if last[m.OrderingKey] == "" {
				m.Nack()
			} else {
				m.Ack()
			}
			running[m.OrderingKey], last[m.OrderingKey] = false, string(m.Data)
		})
	}
	var messages []*pubsub.Message
	for i := range keys * perKey {
		messages = append(messages, &pubsub.Message{Data: fmt.Append(nil, i/keys+1), OrderingKey: fmt.Sprint("k", i%keys)})
	}
	publish(t, orders, messages...)
	awaitAcknowledged(t, nativeClient(t, n))
	mu.Lock()
	defer mu.Unlock()
	for key, data := range last {
		if data != fmt.Sprint(perKey) {
			t.Errorf("key %s ends on message %s", key, data)
		}
	}
}

// TestIntegrationFullClientGetsNoMoreAfterARestart holds as many messages as its flow control allows.
func TestIntegrationFullClientGetsNoMoreAfterARestart(t *testing.T) {
	t.Parallel()
	const limit = 3
	n := startCluster(t, 1)[0]
	c, native := googleClient(t, n), nativeClient(t, n)
	orders := createTopic(t, c, "orders")
	subscriber := createSubscription(t, c, subscription("billing", "orders"))
	subscriber.ReceiveSettings.MaxOutstandingMessages = limit
	for range 3 * limit {
		publish(t, orders, &pubsub.Message{Data: []byte("job")})
	}
	jobs, finishJobs := context.WithCancel(t.Context())
	defer finishJobs()
	next := receive(t, subscriber, 3*limit, func(m *pubsub.Message) {
		<-jobs.Done()
		m.Ack()
	})
	for range limit {
		next()
	}
	n.kill()
	n.start(t)
	n.awaitReady(t)
	var state *tapedeckv1.GetSubscriptionResponse
	describe := func(ctx context.Context) (err error) {
		state, err = native.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: nativeBilling})
		return err
	}
	// A restarted coordinator knows a member's address from its next pull.
	eventually(t, func(ctx context.Context) error {
		err := describe(ctx)
		for _, member := range state.GetMembers() {
			if member.GetAddress() != "" {
				return nil
			}
		}
		return fmt.Errorf("the client has not reconnected: %v, %w", state.GetMembers(), err)
	})
	time.Sleep(500 * time.Millisecond)
	eventually(t, describe)
	leased := uint64(0)
	for _, p := range state.GetPartitions() {
		leased += p.GetLeased()
	}
	if leased != limit {
		t.Errorf("%d messages are leased; want %d", leased, limit)
	}
	finishJobs()
	awaitAcknowledged(t, native)
}
