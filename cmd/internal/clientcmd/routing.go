package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// routingFlags restrict the nodes that a command may use.
type routingFlags struct {
	NoDirect  bool   `help:"Connect only to the --server addresses, as through a proxy or port-forward."`
	ClusterID string `help:"Fail unless the cluster has this ID (see tapedeck cluster id)." placeholder:"ID"`
	clientTLSFlags
	tokenFlags
}

type clusterIDCmd struct{ Flags }

// run prints the cluster ID.
func (c *clusterIDCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	view, err := cl.GetCluster(ctx)
	switch {
	case err != nil:
		return err
	case view.GetClusterId() != "":
		return p.value(map[string]any{"clusterId": view.GetClusterId()}, "%s", view.GetClusterId())
	}
	return fmt.Errorf("node %s has not joined a cluster yet", view.GetSelf())
}

// viewTimeout limits a request to a node's own address, which may lead nowhere from here.
// It is also the least time that cluster wait gives each node, unless --timeout is shorter.
const viewTimeout = 2 * time.Second

// clusterViewer is a *client.Client or a nodeViews.
type clusterViewer interface {
	GetCluster(context.Context) (*tapedeckv1.GetClusterResponse, error)
}

// nodeViews returns the view of the first of its nodes that responds.
type nodeViews struct {
	client *client.Client
	nodes  []*tapedeckv1.NodeInfo
	view   viewFunc
}

// viewFunc returns one node's view of the cluster.
type viewFunc func(context.Context, *client.Client, *tapedeckv1.NodeInfo) (*tapedeckv1.GetClusterResponse, error)

// GetCluster implements clusterViewer.
func (v nodeViews) GetCluster(ctx context.Context) (*tapedeckv1.GetClusterResponse, error) {
	for _, node := range v.nodes {
		if view, err := v.view(ctx, v.client, node); err == nil {
			return view, nil
		}
	}
	return nil, errors.New("no node responded")
}

// relayedView returns a function that asks through --server. If that node cannot be reached, it connects directly.
// A relay includes a TLS handshake between the nodes, which can take seconds on a slow machine.
func relayedView(timeout time.Duration) viewFunc {
	return func(ctx context.Context, cl *client.Client, node *tapedeckv1.NodeInfo,
	) (*tapedeckv1.GetClusterResponse, error) {
		relayCtx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		view, err := cl.GetClusterFrom(relayCtx, node.GetId())
		if hasReason(err, client.ReasonNotSent) {
			if view, err := directView(ctx, cl, node); err == nil {
				return view, nil
			}
		}
		return view, err
	}
}

// directView connects to the node's own address.
func directView(ctx context.Context, cl *client.Client, node *tapedeckv1.NodeInfo,
) (*tapedeckv1.GetClusterResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	return askDirectly(ctx, cl, node, func(ctx context.Context, direct *client.Client,
	) (*tapedeckv1.GetClusterResponse, error) {
		return direct.GetCluster(ctx)
	})
}

// askDirectly calls ask with a client of only one node.
func askDirectly(ctx context.Context, cl *client.Client, node *tapedeckv1.NodeInfo,
	ask func(context.Context, *client.Client) (*tapedeckv1.GetClusterResponse, error),
) (*tapedeckv1.GetClusterResponse, error) {
	direct, err := cl.Direct(node.GetAddress())
	if err != nil {
		return nil, err
	}
	defer direct.Close()
	view, err := ask(ctx, direct)
	if err == nil && view.GetSelf() != node.GetId() {
		return nil, fmt.Errorf("%s leads to node %s", node.GetAddress(), view.GetSelf())
	}
	return view, err
}

func hasReason(err error, reason string) bool {
	failure, ok := errors.AsType[*client.Error](err)
	return ok && failure.Reason == reason
}

// endsWait reports whether an error is in the command's own address or credentials, so that polling cannot help.
func endsWait(err error) bool {
	if errors.Is(err, errKafkaPort) {
		return true
	}
	e, ok := errors.AsType[*client.Error](err)
	return ok && (e.Reason == client.ReasonWrongCluster || e.Code == connect.CodeUnauthenticated ||
		e.Code == connect.CodePermissionDenied)
}

// reachableMeter returns a meter of the nodes' resource use, or nil if some node's
// metrics cannot be read at its own address.
func reachableMeter(ctx context.Context, cl *client.Client, std *cli.Stdio) (meter bench.Meter, err error) {
	view, err := cl.GetCluster(ctx)
	if err != nil {
		return nil, err
	}
	for _, node := range view.GetNodes() {
		_, cause := directView(ctx, cl, node)
		if cause == nil {
			_, cause = cl.Metrics(ctx, node.GetAddress())
		}
		if cause != nil {
			_, err = fmt.Fprintf(std.Err, "not measuring the nodes' CPU and disk use: node %s: %v\n", node.GetId(), cause)
			return nil, err
		}
	}
	return bench.MetricsMeter(cl), nil
}
