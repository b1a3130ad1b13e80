package client

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/session"
)

// RecoverCluster lists the raft groups that have no quorum without the lost nodes. With r.Confirm it starts to
// continue each from one copy, which can lose acknowledged messages. ListLosses shows the progress. Give ctx a
// deadline of a minute or more: with an object store, the call may first watch whether the lost nodes still write.
func (c *Client) RecoverCluster(ctx context.Context, r *tapedeckv1.RecoverClusterRequest,
) (*tapedeckv1.RecoverClusterResponse, error) {
	return repeat(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.RecoverClusterResponse, error) {
		return n.recovery.RecoverCluster(ctx, r)
	})
}

// ListLosses returns the groups that were recovered since the last ClearLosses, with what each may have lost.
func (c *Client) ListLosses(ctx context.Context) ([]*tapedeckv1.Loss, error) {
	res, err := query(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.ListLossesResponse, error) {
		return n.recovery.ListLosses(ctx, &tapedeckv1.ListLossesRequest{})
	})
	return res.GetLosses(), err
}

// ClearLosses forgets the recoveries that have finished.
func (c *Client) ClearLosses(ctx context.Context) error {
	_, err := do(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.ClearLossesResponse, error) {
		return n.recovery.ClearLosses(ctx, &tapedeckv1.ClearLossesRequest{})
	})
	return err
}

// ConfirmAccess ends the suspension of tokens and rules that follows a recovery from an outdated survivor.
func (c *Client) ConfirmAccess(ctx context.Context) error {
	_, err := do(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.ConfirmAccessResponse, error) {
		return n.accessRecovery.ConfirmAccess(ctx, &tapedeckv1.ConfirmAccessRequest{})
	})
	return err
}
