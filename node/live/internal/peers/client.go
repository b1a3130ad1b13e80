package peers

import (
	"context"
	"net"
	"net/http"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

const (
	// RelayTimeout limits a request to a peer's client API.
	RelayTimeout  = 5 * time.Second
	maxRelayBytes = 64 << 20
	// RelayConnsPerPeer limits concurrent requests to a peer. Further ones wait.
	RelayConnsPerPeer = 2
)

// relayTarget is the context key for the node that a request must reach. Without it, any node will do.
type relayTarget struct{}

// newRelayClient returns a client for peer addresses only: it uses no proxy and follows no redirect.
func newRelayClient(credentials *tlsnet.Credentials, tcp tlsnet.DialFunc) *http.Client {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		target, _ := ctx.Value(relayTarget{}).(model.NodeID)
		return credentials.DialPeer(tcp, target, tlsnet.HTTP1)(ctx, network, address)
	}
	return &http.Client{
		Transport:     &http.Transport{DialContext: dial, DisableKeepAlives: true, MaxConnsPerHost: RelayConnsPerPeer},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// GetCluster calls the client API at a peer address. Unless id is empty, a node with TLS must prove that name.
func (d *Directory) GetCluster(ctx context.Context, address string, id model.NodeID, req *tapedeckv1.GetClusterRequest,
) (*tapedeckv1.GetClusterResponse, error) {
	// The URL is http because the dialer encrypts.
	transport := connecthttp.NewTransport(d.relay, "http://"+address, connecthttp.WithReadMaxBytes(maxRelayBytes))
	ctx = context.WithValue(ctx, relayTarget{}, id)
	return tapedeckv1connect.NewAdminServiceClient(connect.NewClient(transport)).GetCluster(ctx, req)
}
