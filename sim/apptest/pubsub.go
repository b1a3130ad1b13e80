package apptest

import (
	"context"
	"errors"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/tapedeck/tapedeck/client"
)

// DialPubsub returns a gRPC connection to a cluster with Options.Pubsub, for option.WithGRPCConn of
// Google's client. It fails over between the nodes, and uses the TLS and Token of cfg, which must come
// from Cluster.ClientConfig or Cluster.GoWithConfig. The connection closes when ctx ends: after a crash,
// Google's subscriber would otherwise try to reconnect forever.
func DialPubsub(ctx context.Context, cfg client.Config) (*grpc.ClientConn, error) {
	if cfg.Dial == nil {
		return nil, errors.New("DialPubsub needs the configuration of an apptest cluster")
	}
	var state resolver.State
	for _, address := range cfg.Addresses {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: address, ServerName: address})
	}
	nodes := manual.NewBuilderWithScheme("apptest")
	nodes.InitialState(state)
	transport := insecure.NewCredentials()
	if cfg.TLS != nil {
		transport = credentials.NewTLS(cfg.TLS)
	}
	options := []grpc.DialOption{grpc.WithResolvers(nodes), grpc.WithTransportCredentials(transport),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return cfg.Dial(ctx, "tcp", address)
		})}
	if cfg.Token != "" {
		options = append(options, grpc.WithPerRPCCredentials(bearerToken(cfg.Token)))
	}
	conn, err := grpc.NewClient("apptest:///cluster", options...)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

type bearerToken string

func (t bearerToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(t)}, nil
}

func (bearerToken) RequireTransportSecurity() bool { return false }
