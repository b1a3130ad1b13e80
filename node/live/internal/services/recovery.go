package services

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

type recoveryService struct{ *Dispatcher }

// RecoverCluster implements RecoveryService.
func (s recoveryService) RecoverCluster(ctx context.Context, req *tapedeckv1.RecoverClusterRequest,
) (*tapedeckv1.RecoverClusterResponse, error) {
	return translate(ctx, s.Dispatcher, req, toRecoverCluster,
		func(r *call.RecoveryStatus) *tapedeckv1.RecoverClusterResponse {
			return &tapedeckv1.RecoverClusterResponse{Planned: fromLosses(r.Planned), Recorded: fromLosses(r.Recorded)}
		})
}

// ListLosses implements RecoveryService.
func (s recoveryService) ListLosses(ctx context.Context, _ *tapedeckv1.ListLossesRequest,
) (*tapedeckv1.ListLossesResponse, error) {
	return respond(ctx, s.Dispatcher, &call.RecoverCluster{}, func(r *call.RecoveryStatus) *tapedeckv1.ListLossesResponse {
		return &tapedeckv1.ListLossesResponse{Losses: fromLosses(r.Recorded)}
	})
}

// ClearLosses implements RecoveryService.
func (s recoveryService) ClearLosses(ctx context.Context, _ *tapedeckv1.ClearLossesRequest,
) (*tapedeckv1.ClearLossesResponse, error) {
	return respond(ctx, s.Dispatcher, &call.Admin{Request: &call.ClearLosses{}}, empty[tapedeckv1.ClearLossesResponse])
}

func toRecoverCluster(req *tapedeckv1.RecoverClusterRequest) (*call.RecoverCluster, *model.Error) {
	if len(req.GetLostNodes()) == 0 {
		return nil, model.Invalid("lost_nodes", "must name at least one node")
	}
	c := &call.RecoverCluster{Confirm: req.GetConfirm()}
	for _, name := range req.GetLostNodes() {
		c.Lost = append(c.Lost, model.NodeID(name))
	}
	return c, nil
}

func fromLosses(losses []call.Loss) (out []*tapedeckv1.Loss) {
	for i := range losses {
		l := &losses[i]
		loss := &tapedeckv1.Loss{Group: l.Name, Survivor: string(l.Survivor), NoReplica: l.Empty,
			LastChangeTime: wall(l.LastTime), StartTime: wall(l.Started), Pending: l.Pending}
		if l.Kind == model.GroupPartition {
			loss.Offsets = &tapedeckv1.LostOffsets{FirstOffset: uint64(l.Committed), EndOffset: uint64(l.End),
				ResumeOffset: uint64(l.ResumeAt)}
		}
		out = append(out, loss)
	}
	return out
}
