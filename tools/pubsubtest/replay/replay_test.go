//go:build integration

// Package replay runs Google's Go client under faults in virtual time. It needs tapedeck-sim test
// (make replay): the subscriber holds a mutex while it reconnects, which stops the clock under plain go test.
package replay

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/api/option"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// connect gives the client an in-memory connection, so it looks up neither an endpoint nor credentials.
func connect(ctx context.Context, cfg client.Config) (*pubsub.Client, error) {
	conn, err := apptest.DialPubsub(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return pubsub.NewClient(ctx, "shop",
		option.WithGRPCConn(conn), option.WithoutAuthentication(), option.WithTelemetryDisabled())
}

const keys = 4

// consumer checks that each key's messages are first seen in order.
type consumer struct {
	t    *testing.T
	mu   sync.Mutex
	seen map[int]bool
}

func (r *consumer) run(ctx context.Context, cfg client.Config) error {
	google, err := connect(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = google.Close() }()
	return google.Subscriber("billing").Receive(ctx, func(_ context.Context, m *pubsub.Message) {
		var n int
		_, _ = fmt.Sscan(string(m.Data), &n)
		r.mu.Lock()
		if r.seen[n] = true; n >= keys && !r.seen[n-keys] {
			r.t.Errorf("message %d came before message %d of its key", n, n-keys)
		}
		r.mu.Unlock()
		m.Ack()
	})
}

func TestGoogleClient(t *testing.T) {
	const count, topic = 60, "projects/shop/topics/orders"
	options := apptest.Options{Pubsub: true, Auth: true, FaultInterval: time.Second / 2, Timeout: 5 * time.Minute}
	apptest.Run(t, options, func(t *testing.T, c *apptest.Cluster) {
		check := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ctx := c.Context()
		google, err := connect(ctx, c.ClientConfig())
		check(nil, err)
		defer func() { _ = google.Close() }()
		check(google.TopicAdminClient.CreateTopic(ctx, &pubsubpb.Topic{Name: topic}))
		check(google.SubscriptionAdminClient.CreateSubscription(ctx,
			&pubsubpb.Subscription{Name: "projects/shop/subscriptions/billing", Topic: topic, EnableMessageOrdering: true}))
		r := &consumer{t: t, seen: map[int]bool{}}
		c.GoWithConfig(r.run)
		c.GoWithConfig(r.run)
		publisher := google.Publisher("orders")
		publisher.EnableMessageOrdering = true
		publisher.PublishSettings.Timeout = 5 * time.Minute
		defer publisher.Stop()

		c.StartFaults()
		var results []*pubsub.PublishResult
		for i := range count {
			m := &pubsub.Message{Data: fmt.Append(nil, i), OrderingKey: fmt.Sprint(i % keys)}
			results = append(results, publisher.Publish(ctx, m))
			time.Sleep(250 * time.Millisecond)
		}
		c.Heal()
		for _, result := range results {
			check(result.Get(ctx))
		}
		c.AwaitAcked("shop.orders/shop.billing")
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.seen) != count {
			t.Errorf("received %d of %d messages", len(r.seen), count)
		}
	})
}
