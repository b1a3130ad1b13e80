package client

import (
	"context"
	"errors"
	"slices"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// ReasonWrongCluster means that every address in Config.Addresses leads to a
// cluster other than the client's. The request had no effect there.
const ReasonWrongCluster = string(model.ReasonWrongCluster)

// ClusterID returns Config.ClusterID or the id that the client has learned. It is
// empty before the first call.
func (c *Client) ClusterID() string { return c.nodes.cluster.ID() }

// GetClusterIdentity returns only the IDs of the cluster and its nodes. Unlike GetCluster, it needs no permission.
func (c *Client) GetClusterIdentity(ctx context.Context) (*tapedeckv1.GetClusterResponse, error) {
	return query(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.GetClusterResponse, error) {
		return n.admin.GetCluster(ctx, &tapedeckv1.GetClusterRequest{IdentityOnly: true})
	})
}

// GetClusterFrom returns the named node's view of the cluster. Another node relays
// the request, so the named node need not be reachable from the client. The call is
// not retried.
func (c *Client) GetClusterFrom(ctx context.Context, name string) (*tapedeckv1.GetClusterResponse, error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.cfg.CallTimeout)
		defer cancel()
	}
	view, err := ask(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.GetClusterResponse, error) {
		return n.admin.GetCluster(ctx, &tapedeckv1.GetClusterRequest{Node: name})
	})
	if err != nil {
		err.Maybe = false
		return nil, err
	}
	return view, nil
}

// Direct returns a client that uses only the given address, taken from GetCluster,
// and only if it leads to the same cluster as c. With Config.NoDirect, the address
// must be one of Config.Addresses. The caller closes the returned client.
func (c *Client) Direct(address string) (*Client, error) {
	base, _, err := baseURL(c.nodes.scheme + "://" + address)
	if err != nil {
		return nil, err
	}
	if c.cfg.NoDirect && !slices.Contains(c.nodes.configured, base) {
		return nil, errors.New("direct connections are disabled, and " + address + " is not a configured address")
	}
	cfg := c.cfg
	cfg.Addresses, cfg.NoDirect = []string{base}, true
	return newClientOf(cfg, c.nodes.cluster, c.nodes.configured)
}

// classifyIdentity treats a node that failed the identity check as unreachable,
// so that the call continues at the next address.
func (e *Error) classifyIdentity() {
	if refusal, ok := errors.AsType[*identityError](e.cause); ok {
		e.Code, e.Reason, e.Message = connect.CodeUnavailable, ReasonNotSent, refusal.Message
		e.unverified = !refusal.Mismatch
	} else if e.Reason == ReasonWrongCluster {
		e.Code, e.Reason = connect.CodeUnavailable, ReasonNotSent
	}
}

// wrongCluster returns a final error if all configured addresses lead to other
// clusters. Otherwise it returns nil, because the right cluster may come back.
func (n *nodes) wrongCluster() *Error {
	var mismatch *identityError
	for _, seed := range n.seeds {
		if mismatch = seed.endpoint.Mismatch(); mismatch == nil {
			return nil
		}
	}
	return &Error{Code: connect.CodeFailedPrecondition, Reason: ReasonWrongCluster, Message: mismatch.Message}
}
