package pubsub

import (
	"context"
	"strings"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"

	"github.com/tapedeck/tapedeck/node/live"
)

// openBilling opens a stream and waits for the response to a keepalive, or any earlier one.
func (c testClient) openBilling(ctx context.Context) (pubsubpb.Subscriber_StreamingPullClient, error) {
	stream, err := c.StreamingPull(ctx)
	if err != nil {
		return nil, err
	}
	// Recv reports the errors.
	_ = stream.Send(&pubsubpb.StreamingPullRequest{Subscription: billing, StreamAckDeadlineSeconds: 600,
		ProtocolVersion: 1})
	_ = stream.Send(&pubsubpb.StreamingPullRequest{})
	_, err = stream.Recv()
	return stream, err
}

func TestStreamOutlastsRequestBudgetAndEndsAtShutdown(t *testing.T) {
	t.Parallel()
	cluster, c := startCluster(t, 1, func(cfg *live.Config) { cfg.Memory = 256 << 20 }) // 32 MiB for requests
	newRESTClient(t, cluster.Addresses()[0]).createOrders()
	stream, err := c.openBilling(t.Context())
	keepalive := &pubsubpb.StreamingPullRequest{ClientId: strings.Repeat("c", 60<<10)}
	for sent := 0; sent < 34<<20 && err == nil; sent += len(keepalive.ClientId) {
		_ = stream.Send(keepalive)
		_, err = stream.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := cluster.Stop("n1"); err != nil {
		t.Fatal(err)
	}
	_, err = stream.Recv()
	wantError(t, err, codes.Unavailable, "this node is stopping")
}
