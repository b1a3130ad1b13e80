package client_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

func TestSkipCancelsAHungHandler(t *testing.T) {
	for name, sub := range map[string]*tapedeckv1.CreateSubscriptionRequest{
		"ordered": {},
		"shared":  {Mode: tapedeckv1.Mode_MODE_SHARED},
		"by key":  {Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *client.Client) {
				sub.MaxDeliveryAttempts, sub.DeadLetterTopic = 5, "dead"
				backlog(t, c, sub, 1, 1, 3)
				var mu sync.Mutex
				var calls []string
				stop := runInBackground(t, subscriber(t, c), func(ctx context.Context, m *client.Message) error {
					mu.Lock()
					calls = append(calls, fmt.Sprint(m.Offset, "/", m.Attempt))
					mu.Unlock()
					if m.Offset == 0 {
						<-ctx.Done()
					}
					return ctx.Err()
				})
				time.Sleep(time.Second)
				skip := &tapedeckv1.SkipMessageRequest{Subscription: "jobs/work", Partition: new(uint32), Offset: new(uint64)}
				if _, err := c.SkipMessage(t.Context(), skip); err != nil {
					t.Fatal(err)
				}
				waitUntil(t, 10*time.Second, "the partition goes on", isDrained(t, c))
				stop()
				if want := []string{"0/1", "1/1", "2/1"}; !slices.Equal(calls, want) {
					t.Errorf("the handler saw %v, want %v", calls, want)
				}
			})
		})
	}
}
