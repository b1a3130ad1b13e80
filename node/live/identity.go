package live

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/model"
)

// clusterID returns the cluster's id, or "" if the node has not joined one yet.
// It waits for the shard only until the id is known.
func (n *Node) clusterID(ctx context.Context) string {
	if n.cluster.Load() == nil {
		n.loop.inspect(ctx, func() {
			if id, ok := n.host.Shard().ClusterID(); ok {
				n.cluster.Store(new(model.FormatClusterID(id)))
			}
		})
	}
	if id := n.cluster.Load(); id != nil {
		return *id
	}
	return ""
}

// isMember reports whether the catalog lists a peer at an address.
func (n *Node) isMember(ctx context.Context, peer model.NodeID, address string) bool {
	var listed atomic.Bool
	n.loop.inspect(ctx, func() {
		listed.Store(slices.ContainsFunc(n.host.Shard().Nodes(), func(m *model.Node) bool {
			return m.ID == peer && m.Address == address
		}))
	})
	return listed.Load()
}

// checkCluster adds the cluster id to responses and rejects requests that expect
// another one. It wraps the whole listener, so it covers every protocol. An upgraded
// connection is checked once, which is enough because the id never changes.
func (n *Node) checkCluster(next http.Handler) http.Handler {
	rejected := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "tapedeck_wrong_cluster_requests_total", Help: "Requests rejected because they were meant for another cluster.",
		ConstLabels: prometheus.Labels{"node": string(n.cfg.ID)},
	})
	n.metrics.registry.MustRegister(rejected)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		want, id := r.Header.Get(model.ClusterIDHeader), ""
		if want != "" || n.cluster.Load() != nil {
			id = n.clusterID(r.Context())
		}
		if id != "" {
			w.Header().Set(model.ClusterIDHeader, id)
		}
		switch {
		case want == "" || strings.EqualFold(want, id):
			next.ServeHTTP(w, r)
		case id == "":
			// The shard would hold the request and run it in whichever cluster it joins.
			n.rejectRequest(w, r, model.Reasoned(model.Unavailable, model.ReasonNoLeader, defaultRetry,
				"node %s has not joined a cluster yet", n.cfg.ID))
		default:
			rejected.Inc()
			n.rejectRequest(w, r, model.Reasoned(model.FailedPrecondition, model.ReasonWrongCluster, 0,
				"node %s belongs to cluster %s, but the request is for cluster %.32q", n.cfg.ID, id, want))
		}
	})
}

// rejectRequest writes an error in the request's protocol. It discards the body,
// so that a caller that is still sending receives the error.
func (n *Node) rejectRequest(w http.ResponseWriter, r *http.Request, failure *model.Error) {
	n.bodies.limited(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.writeError(w, r, n.wireError(failure))
	})).ServeHTTP(w, r)
}

// identify answers GetCluster with identity_only. Clients send that on every new
// connection, so its cost must not depend on the number of partitions.
func (n *Node) identify(ctx context.Context) (*tapedeckv1.GetClusterResponse, error) {
	view := &tapedeckv1.GetClusterResponse{Self: string(n.cfg.ID), ClusterId: n.clusterID(ctx)}
	done := n.loop.inspect(ctx, func() {
		if catalog := n.host.Shard().Catalog(); catalog != nil {
			for _, node := range catalog.Nodes() {
				view.Nodes = append(view.Nodes, &tapedeckv1.NodeInfo{Id: string(node.ID), Disk: uint64(node.Disk)})
			}
		}
	})
	switch {
	case done:
		return view, nil
	case ctx.Err() != nil:
		return nil, n.wireError(model.Errorf(model.DeadlineExceeded, "node %s did not respond in time", n.cfg.ID))
	}
	return nil, n.wireError(stopping())
}

// forClients adds the cluster id and the advertised addresses to a view.
func (n *Node) forClients(ctx context.Context, view *tapedeckv1.GetClusterResponse) *tapedeckv1.GetClusterResponse {
	view.ClusterId = n.clusterID(ctx)
	for _, node := range view.GetNodes() {
		node.PeerAddress = node.GetAddress()
		if address := n.net.Advertised(model.NodeID(node.GetId())); address != "" {
			node.Address = address
		}
	}
	return view
}
