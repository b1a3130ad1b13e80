package pubsub

import (
	"strings"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// startCluster starts nodes that serve the API, and returns a client of the first.
func startCluster(t testing.TB, nodes int, configure ...func(*live.Config)) (*livetest.Cluster, testClient) {
	t.Helper()
	cluster := livetest.StartWith(t, nodes, livetest.Options{Configure: func(cfg *live.Config) {
		cfg.Adapter = Config{Partitions: 2}.Adapter
		for _, f := range configure {
			f(cfg)
		}
	}})
	return cluster, dial(t, cluster.Addresses()[0])
}

// testClient has Google's generated gRPC stubs, which neither retry nor look for credentials.
type testClient struct {
	pubsubpb.PublisherClient
	pubsubpb.SubscriberClient
	conn *grpc.ClientConn
}

func dial(t testing.TB, address string, options ...grpc.DialOption) testClient {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+address, append([]grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(32 << 20)),
	}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return testClient{pubsubpb.NewPublisherClient(conn), pubsubpb.NewSubscriberClient(conn), conn}
}

// wantError checks an RPC's status code and a part of its message.
func wantError(t testing.TB, err error, code codes.Code, text string) {
	t.Helper()
	if s := status.Convert(err); s.Code() != code || !strings.Contains(s.Message(), text) {
		t.Errorf("got %v; want %v with %q", err, code, text)
	}
}
