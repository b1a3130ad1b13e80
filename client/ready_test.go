package client

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// AwaitSubscription exposes the first step of Subscribe to external tests.
func (c *Client) AwaitSubscription(ctx context.Context, name string) (*tapedeckv1.GetSubscriptionResponse, error) {
	return c.awaitSubscription(ctx, name)
}
