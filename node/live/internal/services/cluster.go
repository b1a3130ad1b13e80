package services

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
)

// clusterService serves ClusterService.
type clusterService struct{ dispatcher *Dispatcher }

// UpgradeCluster implements ClusterService.
func (s clusterService) UpgradeCluster(
	ctx context.Context, req *tapedeckv1.UpgradeClusterRequest,
) (*tapedeckv1.UpgradeClusterResponse, error) {
	r, err := askFor[*call.UpgradeClusterResult](ctx, s.dispatcher, &call.UpgradeCluster{DryRun: req.GetDryRun()})
	if err != nil {
		return nil, err
	}
	return &tapedeckv1.UpgradeClusterResponse{PreviousVersion: uint32(r.From), Version: uint32(r.To)}, nil
}

// topicUpdate returns a ResizeTopic if the request sets the replication factor.
func topicUpdate(c *call.UpdateTopic) call.Request {
	if c.Settings.Replicas != 0 {
		return &call.ResizeTopic{UpdateTopic: *c}
	}
	return c
}

// GetRebalance implements ClusterService.
func (s clusterService) GetRebalance(
	ctx context.Context, _ *tapedeckv1.GetRebalanceRequest,
) (*tapedeckv1.GetRebalanceResponse, error) {
	r, err := askFor[*call.RebalanceStatus](ctx, s.dispatcher, &call.GetRebalance{})
	if err != nil {
		return nil, err
	}
	out := &tapedeckv1.GetRebalanceResponse{Paused: r.Paused, RepairSuspended: r.Suspended,
		Running: r.Running, Queued: r.Queued, Blocked: r.Blocked, PinnedPartitions: r.Pinned}
	for _, m := range r.Moves {
		out.Moves = append(out.Moves, &tapedeckv1.Move{GroupId: uint64(m.Group), Group: m.Name,
			FromNode: string(m.From), ToNode: string(m.To), Reason: m.Reason, State: tapedeckv1.MoveState(m.State),
			Blocker: m.Blocker, Bytes: m.Bytes, CopiedBytes: m.CopiedBytes})
	}
	for _, d := range r.Disks {
		out.Disks = append(out.Disks, &tapedeckv1.DiskShare{Node: string(d.Node), CapacityBytes: d.CapacityBytes,
			UsedBytes: d.UsedBytes, PlannedBytes: d.PlannedBytes})
	}
	return out, nil
}

// UpdateRebalance implements ClusterService.
func (s clusterService) UpdateRebalance(
	ctx context.Context, req *tapedeckv1.UpdateRebalanceRequest,
) (*tapedeckv1.UpdateRebalanceResponse, error) {
	version, err := admin{s.dispatcher}.change(ctx, &call.UpdateRebalance{Pause: req.GetPaused(),
		Resume: req.Paused != nil && !req.GetPaused(), ResetFailures: req.GetRefillNow(), UnpinTopic: req.GetUnpinTopic()})
	return &tapedeckv1.UpdateRebalanceResponse{MapVersion: version}, err
}
