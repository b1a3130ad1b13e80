package services

import (
	"context"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/peers"
)

// relayGetCluster returns a peer's view of the cluster. It uses the peer's client
// API. The relayed request names no node, so it cannot loop.
func (d *Dispatcher) relayGetCluster(ctx context.Context, req *tapedeckv1.GetClusterRequest,
) (*tapedeckv1.GetClusterResponse, error) {
	if err := d.Guard.CheckAccess(ctx, auth.Monitor, "GetCluster"); err != nil { // the peer sees only this node
		return nil, d.WireError(err)
	}
	name := req.GetNode()
	address := d.Directory.PeerAddress(model.NodeID(name))
	if address == "" {
		return nil, d.WireError(model.Errorf(model.NotFound, "node %.255q is not in the cluster", name))
	}
	own, err := d.identify(ctx)
	if err != nil {
		return nil, err
	}
	timeout := peers.RelayTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/10*9) // leaves time to report a silent peer
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	view, err := d.Directory.GetCluster(ctx, address, model.NodeID(name),
		&tapedeckv1.GetClusterRequest{IdentityOnly: req.GetIdentityOnly()})
	if err != nil {
		return nil, d.WireError(model.Errorf(model.Unavailable, "no response from node %s: %v", name, err))
	}
	if view.GetSelf() != name || differentClusters(own, view) {
		return nil, d.WireError(model.Errorf(model.Unavailable, "%s is not node %s of this cluster", address, name))
	}
	return view, nil
}

// differentClusters compares this node's identity with a peer's view. A node that has not joined a cluster has no ID.
func differentClusters(own, peer *tapedeckv1.GetClusterResponse) bool {
	haveIDs := own.GetClusterId() != "" && peer.GetClusterId() != ""
	return haveIDs && own.GetClusterId() != peer.GetClusterId()
}
