package client

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/session"
)

// GetRebalance returns the moves that the cluster is making or plans to make. It changes nothing.
func (c *Client) GetRebalance(ctx context.Context) (*tapedeckv1.GetRebalanceResponse, error) {
	return query(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.GetRebalanceResponse, error) {
		return n.clusterService.GetRebalance(ctx, &tapedeckv1.GetRebalanceRequest{})
	})
}

// UpdateRebalance pauses or resumes automatic moves, or lifts what holds some of them back.
func (c *Client) UpdateRebalance(ctx context.Context, r *tapedeckv1.UpdateRebalanceRequest,
) (*tapedeckv1.UpdateRebalanceResponse, error) {
	return do(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.UpdateRebalanceResponse, error) {
		return n.clusterService.UpdateRebalance(ctx, r)
	})
}
