package client_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func TestOtherKeysPassASlowKeysBacklog(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		const backlog, others = 600, 20
		c := cluster.Client()
		createTopic(t, c, "orders", 1)
		s := subscribeTo(t, c, &tapedeckv1.CreateSubscriptionRequest{Topic: "orders", Name: "work",
			Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true}, client.WithBuffer(100), client.WithConcurrency(10))
		publishKeys(t, c, backlog+others, func(i int) string { return fmt.Sprint(max(i, backlog-1)) })
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var slow, arrived atomic.Uint64
		err := s.Run(ctx, func(_ context.Context, m *client.Message) error {
			if m.Offset < backlog {
				<-time.After(100 * time.Millisecond) // virtual time
				if n := slow.Add(1); n != m.Offset+1 {
					return fmt.Errorf("offset %d was message %d of its key", m.Offset, n)
				}
			} else if arrived.Add(1) == others {
				stop()
			}
			return nil
		})
		if err != nil || slow.Load() > 100 {
			t.Errorf("the other keys waited for %d messages: %v", slow.Load(), err)
		}
	})
}

func publishKeys(t *testing.T, c *client.Client, n int, key func(int) string) {
	t.Helper()
	p, err := c.NewProducer(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Close(t.Context()) }()
	for i := range n {
		if _, err := p.Publish(t.Context(), &client.Message{Key: []byte(key(i))}); err != nil {
			t.Fatal(err)
		}
	}
}
