package metrics

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestScrapesTakeTurnsAtManySubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// A scrape has time for two descriptions in a row.
		const perScrape, takes = 2 * describedAtOnce, lagPatience * 2 / 5
		subscriptions := make([]scraped, 3*perScrape)
		for i := range subscriptions {
			subscriptions[i] = scraped{id: model.SubscriptionID(i + 1), ref: fmt.Sprint("t/", i)}
		}
		var cache descriptions
		var asked atomic.Int64
		hangs := false
		scrape := func() (described int) {
			ctx, cancel := context.WithTimeout(t.Context(), lagPatience)
			defer cancel()
			describe := func(ctx context.Context, _ string) *call.GetSubscriptionResult {
				asked.Add(1)
				if hangs {
					<-ctx.Done()
					return nil
				}
				select {
				case <-time.After(takes):
					return &call.GetSubscriptionResult{}
				case <-ctx.Done():
					return nil
				}
			}
			for _, d := range cache.refresh(ctx, subscriptions, describe) {
				if d.result != nil {
					described++
				}
			}
			return described
		}
		for round := 1; round <= 3; round++ {
			if got := scrape(); got != round*perScrape {
				t.Fatalf("scrape %d has %d descriptions", round, got)
			}
		}
		asked.Store(0)
		if got := scrape(); got != len(subscriptions) || asked.Load() > 0 {
			t.Errorf("idle subscriptions: %d descriptions after %d requests", got, asked.Load())
		}
		hangs = true
		time.Sleep(MaxResultAge + time.Second)
		if got := scrape(); got > 0 {
			t.Errorf("%d old descriptions are still reported", got)
		}
	})
}

func TestOneSlowScrapeBlocksNoSubscription(t *testing.T) {
	healthy := &call.GetSubscriptionResult{}
	late := &call.GetSubscriptionResult{
		Partitions: []call.SubscriptionPartition{{Err: model.Errorf(model.DeadlineExceeded, "no response")}},
	}
	d := description{result: healthy}
	for i, want := range []*call.GetSubscriptionResult{healthy, late} {
		d.update(late, time.Now(), true)
		if d.result != want {
			t.Errorf("after %d slow scrapes, the description is %+v", i+1, d.result)
		}
	}
}
