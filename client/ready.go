package client

import (
	"context"
	"math/rand/v2"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// maxReadyPause bounds the pause between two attempts to reach a cluster that is down.
const maxReadyPause = time.Second

// awaitSubscription reads a subscription's settings for Subscribe, and implements Config.WaitForReady. trouble may be
// nil.
func (c *Client) awaitSubscription(ctx context.Context, name string, trouble func(error),
) (*tapedeckv1.GetSubscriptionResponse, error) {
	req := &tapedeckv1.GetSubscriptionRequest{Subscription: name}
	if !c.cfg.WaitForReady {
		return c.GetSubscription(ctx, req)
	}
	var last error
	var reports callbackQueue
	for !c.subscribers.closed() {
		attempt, cancel := context.WithTimeout(ctx, c.cfg.CallTimeout)
		settings, err := c.GetSubscription(attempt, req)
		cancel()
		if err == nil || !wrap(err).isTransient() {
			return settings, err
		}
		// An attempt that ctx has cut short says less about the outage than the one before.
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if trouble != nil && ctx.Err() == nil {
			reports.call(func() { trouble(err) })
		}
		if !sleep(ctx, rand.N(maxReadyPause)) {
			return nil, last
		}
	}
	return nil, ErrClosed
}
