package services

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// identify answers GetCluster with identity_only. Clients send that on every new
// connection, so its cost must not depend on the number of partitions.
func (d *Dispatcher) identify(ctx context.Context) (*tapedeckv1.GetClusterResponse, error) {
	view := &tapedeckv1.GetClusterResponse{Self: string(d.Engine.ID()), ClusterId: d.Engine.ClusterID(ctx)}
	done := d.Engine.Inspect(ctx, func(shard *core.Shard) {
		// Clients of 0.7.0 take a missing version for an older release, so a node without a catalog reports theirs.
		view.ClusterVersion = uint32(compat.V7)
		if catalog := shard.Catalog(); catalog != nil {
			view.ClusterVersion = uint32(catalog.ClusterVersion())
			for _, node := range catalog.Nodes() {
				view.Nodes = append(view.Nodes, &tapedeckv1.NodeInfo{Id: string(node.ID), Disk: uint64(node.Disk)})
			}
		}
	})
	switch {
	case done:
		view.DefaultReplicas = d.defaultReplicas(view)
		return view, nil
	case ctx.Err() != nil:
		return nil, d.WireError(model.Errorf(model.DeadlineExceeded, "node %s did not respond in time", d.Engine.ID()))
	}
	return nil, d.WireError(engine.StoppingError())
}

func (d *Dispatcher) defaultReplicas(view *tapedeckv1.GetClusterResponse) uint32 {
	if d.AllowSingleReplica && len(view.GetNodes()) < model.DefaultReplicas {
		return 1
	}
	return model.DefaultReplicas
}

// forClients adds the cluster id and the advertised addresses to a view.
func (d *Dispatcher) forClients(ctx context.Context, view *tapedeckv1.GetClusterResponse,
) *tapedeckv1.GetClusterResponse {
	view.ClusterId = d.Engine.ClusterID(ctx)
	view.DefaultReplicas = d.defaultReplicas(view)
	for _, node := range view.GetNodes() {
		node.PeerAddress = node.GetAddress()
		if address := d.Directory.Net.Advertised(model.NodeID(node.GetId())); address != "" {
			node.Address = address
		}
	}
	return view
}
