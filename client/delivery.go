package client

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/session"
)

// PauseSubscription stops new deliveries, for the request's duration or until ResumeSubscription. Running handlers
// can finish, and their failures use no attempts. It needs cluster version 6.
func (c *Client) PauseSubscription(ctx context.Context, r *tapedeckv1.PauseSubscriptionRequest,
) (*tapedeckv1.PauseSubscriptionResponse, error) {
	resp, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.PauseSubscriptionResponse, error) {
			return n.delivery.PauseSubscription(ctx, r)
		})
	return resp, needsVersion(6, err, "pausing a subscription")
}

// ResumeSubscription ends a pause, and succeeds if there is none. It needs cluster version 6.
func (c *Client) ResumeSubscription(ctx context.Context, r *tapedeckv1.ResumeSubscriptionRequest,
) (*tapedeckv1.ResumeSubscriptionResponse, error) {
	resp, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.ResumeSubscriptionResponse, error) {
			return n.delivery.ResumeSubscription(ctx, r)
		})
	return resp, needsVersion(6, err, "resuming a subscription")
}

// SkipMessage dead-letters or discards one unacknowledged message, whatever its attempts. It can return before the
// dead letter is stored. It needs cluster version 6.
func (c *Client) SkipMessage(ctx context.Context, r *tapedeckv1.SkipMessageRequest,
) (*tapedeckv1.SkipMessageResponse, error) {
	resp, err := do(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.SkipMessageResponse, error) {
		return n.delivery.SkipMessage(ctx, r)
	})
	return resp, needsVersion(6, err, "skipping a message")
}
