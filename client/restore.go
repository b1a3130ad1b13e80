package client

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/session"
)

// RestoreCluster starts to restore another cluster's backup from the object store, or reports on
// that restore. It returns at once; call it again until the response has Done set.
func (c *Client) RestoreCluster(ctx context.Context, r *tapedeckv1.RestoreClusterRequest,
) (*tapedeckv1.RestoreClusterResponse, error) {
	return do(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.RestoreClusterResponse, error) {
		return n.clusterService.RestoreCluster(ctx, r)
	})
}
