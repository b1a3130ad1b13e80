package services

import (
	"context"
	"slices"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

type recoveryService struct{ *Dispatcher }

// RecoverCluster implements RecoveryService.
func (s recoveryService) RecoverCluster(ctx context.Context, req *tapedeckv1.RecoverClusterRequest,
) (*tapedeckv1.RecoverClusterResponse, error) {
	return translate(ctx, s.Dispatcher, req, toRecoverCluster, fromRecoveryStatus)
}

// ListLosses implements RecoveryService.
func (s recoveryService) ListLosses(ctx context.Context, _ *tapedeckv1.ListLossesRequest,
) (*tapedeckv1.ListLossesResponse, error) {
	return respond(ctx, s.Dispatcher, &call.RecoverCluster{}, func(r *call.RecoveryStatus) *tapedeckv1.ListLossesResponse {
		return &tapedeckv1.ListLossesResponse{Losses: fromLosses(r.Recorded), AccessSuspended: r.AccessSuspended}
	})
}

// ClearLosses implements RecoveryService.
func (s recoveryService) ClearLosses(ctx context.Context, _ *tapedeckv1.ClearLossesRequest,
) (*tapedeckv1.ClearLossesResponse, error) {
	return respond(ctx, s.Dispatcher, &call.Admin{Request: &call.ClearLosses{}}, empty[tapedeckv1.ClearLossesResponse])
}

// ConfirmAccess implements AccessRecoveryService.
func (s recoveryService) ConfirmAccess(ctx context.Context, _ *tapedeckv1.ConfirmAccessRequest,
) (*tapedeckv1.ConfirmAccessResponse, error) {
	return respond(ctx, s.Dispatcher, &call.Admin{Request: &call.ConfirmAccess{}}, empty[tapedeckv1.ConfirmAccessResponse])
}

// accessStatus is what recoveries have done to tokens, rules and push settings.
type accessStatus struct {
	suspended bool
	currentAt model.Wall // the earliest date of the recorded losses, or 0
}

func accessStatusOf(shard *core.Shard) *accessStatus {
	status := &accessStatus{suspended: call.PolicyOf(shard.Catalog()).Suspended}
	for _, loss := range shard.Recovery().Losses {
		if loss.Name == call.AccessLoss {
			status.currentAt = loss.LastTime
			break
		}
	}
	return status
}

func fromRecoveryStatus(r *call.RecoveryStatus) *tapedeckv1.RecoverClusterResponse {
	out := &tapedeckv1.RecoverClusterResponse{
		Planned:         fromLosses(r.Planned),
		Recorded:        fromLosses(r.Recorded),
		AccessSuspended: r.AccessSuspended,
	}
	for _, n := range r.Survivors {
		out.Survivors = append(out.Survivors, string(n))
	}
	for _, n := range r.Refused {
		out.RefusedNodes = append(out.RefusedNodes, string(n))
	}
	for _, d := range r.Damaged {
		loss := out.GetPlanned()[slices.IndexFunc(r.Planned, func(l call.Loss) bool { return l.Group == d.Group })]
		loss.Damaged = append(loss.Damaged, &tapedeckv1.DamagedOffsets{FirstOffset: uint64(d.From), EndOffset: uint64(d.To),
			CompactedPartition: d.CompactedPartition})
	}
	return out
}

func toRecoverCluster(req *tapedeckv1.RecoverClusterRequest) (*call.RecoverCluster, *model.Error) {
	if len(req.GetLostNodes()) == 0 {
		return nil, model.Invalid("lost_nodes", "must name at least one node")
	}
	c := &call.RecoverCluster{Confirm: req.GetConfirm(), WithoutStore: req.GetWithoutObjectStore()}
	for _, name := range req.GetLostNodes() {
		c.Lost = append(c.Lost, model.NodeID(name))
	}
	return c, nil
}

func fromLosses(losses []call.Loss) (out []*tapedeckv1.Loss) {
	for i := range losses {
		l := &losses[i]
		loss := &tapedeckv1.Loss{Group: l.Name, Survivor: string(l.Survivor), NoReplica: l.Empty,
			LastChangeTime: wall(l.LastTime), StartTime: wall(l.Started), Pending: l.Pending,
			WithoutObjectStore: l.WithoutStore}
		if l.Kind == model.GroupPartition {
			loss.Offsets = &tapedeckv1.LostOffsets{FirstOffset: uint64(l.Committed), EndOffset: uint64(l.End),
				ResumeOffset: uint64(l.ResumeAt)}
		}
		out = append(out, loss)
	}
	return out
}
