package client

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/session"
)

// PauseSubscription stops new deliveries, for the request's duration or until ResumeSubscription. Running handlers
// can finish, and their failures use no attempts.
func (c *Client) PauseSubscription(ctx context.Context, r *tapedeckv1.PauseSubscriptionRequest,
) (*tapedeckv1.PauseSubscriptionResponse, error) {
	return do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.PauseSubscriptionResponse, error) {
			return n.delivery.PauseSubscription(ctx, r)
		})
}

// ResumeSubscription ends a pause, and succeeds if there is none.
func (c *Client) ResumeSubscription(ctx context.Context, r *tapedeckv1.ResumeSubscriptionRequest,
) (*tapedeckv1.ResumeSubscriptionResponse, error) {
	return do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.ResumeSubscriptionResponse, error) {
			return n.delivery.ResumeSubscription(ctx, r)
		})
}

// SkipMessage dead-letters or discards one unacknowledged message or a range of them, whatever their attempts. It can
// return before the dead letters are stored.
func (c *Client) SkipMessage(ctx context.Context, r *tapedeckv1.SkipMessageRequest,
) (*tapedeckv1.SkipMessageResponse, error) {
	return do(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.SkipMessageResponse, error) {
		return n.delivery.SkipMessage(ctx, r)
	})
}
