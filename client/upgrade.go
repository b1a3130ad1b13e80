package client

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// RetentionForever is the retention time of a topic whose messages never expire by age.
const RetentionForever = model.RetentionForever

// UpgradeCluster raises the cluster version to the highest that the nodes support. After
// that, no node can roll back to an older release. The call is safe to repeat.
func (c *Client) UpgradeCluster(ctx context.Context, r *tapedeckv1.UpgradeClusterRequest,
) (*tapedeckv1.UpgradeClusterResponse, error) {
	send := do[*tapedeckv1.UpgradeClusterResponse]
	if r.GetDryRun() {
		send = query[*tapedeckv1.UpgradeClusterResponse]
	}
	return send(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.UpgradeClusterResponse, error) {
		return n.clusterService.UpgradeCluster(ctx, r)
	})
}
