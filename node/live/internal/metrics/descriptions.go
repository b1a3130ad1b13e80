package metrics

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Describing a subscription takes a request to its coordinator and to each partition's leader. With thousands of them
// that is too much for every scrape, so a scrape renews the oldest descriptions that fit into its time, and reports
// the others as they were.

const (
	describedAtOnce = 32
	// quietFor is how long the description of a subscription without a backlog or series per partition is reused.
	quietFor = time.Minute
)

// scraped is a subscription that a scrape reports.
type scraped struct {
	id         model.SubscriptionID
	ref        string
	isDetailed bool // it has series per partition
}

type description struct {
	result  *call.GetSubscriptionResult // nil: there is none
	at      time.Time                   // of the result
	askedAt time.Time                   // also without an answer, so that those which hang do not always come first
	// wasCutShort says that the end of a scrape has interrupted the last request.
	wasCutShort bool
}

// update takes the outcome of a request. The first one that the end of a scrape interrupts keeps its turn and changes
// nothing, because a slow node would otherwise report healthy partitions as unavailable.
func (d *description) update(result *call.GetSubscriptionResult, askedAt time.Time, isScrapeOver bool) {
	isIncomplete := result == nil || (d.result != nil && slices.ContainsFunc(result.Partitions, hasError))
	isCutShort := isScrapeOver && isIncomplete
	isFirst := isCutShort && !d.wasCutShort
	d.wasCutShort = isCutShort
	if isFirst {
		return
	}
	d.askedAt = askedAt
	if result != nil {
		d.result = result
		d.at = time.Now()
	}
}

func (d *description) isQuiet() bool {
	hasWork := func(p call.SubscriptionPartition) bool { return p.Lag > 0 || p.Err != nil }
	return d.result != nil && time.Since(d.at) < quietFor && !slices.ContainsFunc(d.result.Partitions, hasWork) &&
		d.result.Description.Outcomes.All.Failed == 0
}

func hasError(p call.SubscriptionPartition) bool { return p.Err != nil }

// isOver also reads the clock, because on a busy node requests fail at the deadline before the context's timer fires.
func isOver(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return ctx.Err() != nil || (hasDeadline && !time.Now().Before(deadline))
}

// descriptions keeps those of the last scrape. The zero value is ready for use.
type descriptions struct {
	mu   sync.Mutex
	byID map[model.SubscriptionID]description
}

// refresh returns a description for each subscription, and forgets all others. describe returns nil if it fails.
func (c *descriptions) refresh(ctx context.Context, subscriptions []scraped,
	describe func(ctx context.Context, ref string) *call.GetSubscriptionResult,
) []description {
	c.mu.Lock()
	known := c.byID // a stored map never changes, so concurrent scrapes need not wait for each other
	c.mu.Unlock()

	list := make([]description, len(subscriptions))
	var due []int
	for i, s := range subscriptions {
		list[i] = known[s.id]
		if time.Since(list[i].at) > MaxResultAge {
			list[i].result = nil
		}
		if s.isDetailed || !list[i].isQuiet() {
			due = append(due, i)
		}
	}
	turns := OldestFirst{Workers: describedAtOnce, PerCall: 1, IsOver: func() bool { return isOver(ctx) },
		AskedAt: func(i int) time.Time { return list[i].askedAt }}
	turns.Renew(due, func(items []int) {
		i, began := items[0], time.Now()
		result := describe(ctx, subscriptions[i].ref)
		list[i].update(result, began, isOver(ctx))
	})

	byID := make(map[model.SubscriptionID]description, len(list))
	for i, s := range subscriptions {
		byID[s.id] = list[i]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byID = byID
	return list
}
