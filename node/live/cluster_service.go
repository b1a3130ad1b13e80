package live

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
)

// clusterService serves ClusterService.
type clusterService struct{ node *Node }

// UpgradeCluster implements ClusterService.
func (s clusterService) UpgradeCluster(
	ctx context.Context, req *tapedeckv1.UpgradeClusterRequest,
) (*tapedeckv1.UpgradeClusterResponse, error) {
	r, err := askFor[*call.UpgradeClusterResult](ctx, s.node, &call.UpgradeCluster{DryRun: req.GetDryRun()}, 0)
	if err != nil {
		return nil, err
	}
	return &tapedeckv1.UpgradeClusterResponse{PreviousVersion: uint32(r.From), Version: uint32(r.To)}, nil
}
