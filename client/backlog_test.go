package client_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// Consecutive calls for a partition's backlog share their bookkeeping. Each still has its own ack, limit and outcome.
func TestCallsOfABacklogAreSettledOneByOne(t *testing.T) {
	const limit, hung, failing = 10 * time.Second, 3, 6
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 9)
		s := subscriber(t, c, client.WithMaxExtension(limit), client.WithContinueOnError(func(error) {}))
		calls := make(chan uint64, 100)
		stop := runInBackground(t, s, func(ctx context.Context, m *client.Message) error {
			calls <- m.Offset
			started := time.Now()
			time.Sleep(limit / 2)
			switch {
			case m.Attempt > 1:
			case m.Offset == failing:
				return errors.New("failed")
			case m.Offset == hung:
				got, err := c.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: "jobs/work"})
				if err != nil || got.GetPartitions()[0].GetCursor() != hung {
					t.Errorf("during the call for offset %d: %v, %v", hung, got.GetPartitions(), err)
				}
				<-ctx.Done()
				if took := time.Since(started); took != limit {
					t.Errorf("the call was canceled after %v", took)
				}
			}
			return nil
		})
		waitUntil(t, 5*time.Minute, "all is acked", isDrained(t, c))
		stop()
		var got []uint64
		for len(calls) > 0 {
			got = append(got, <-calls)
		}
		if want := []uint64{0, 1, 2, hung, hung, 4, 5, failing, failing, 7, 8}; !slices.Equal(got, want) {
			t.Errorf("the calls were %v, want %v", got, want)
		}
	})
}
