//go:build integration

package pubsub

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// The resets of gRPC's streams lie behind all of their requests, in a connection that stays open.
func TestIntegrationAThawedNodeDropsAbandonedPublishes(t *testing.T) {
	stage := harness.New("../../../bin/tapedeck", t.TempDir(), 1)
	t.Cleanup(stage.Close)
	cluster, err := stage.NewCluster(1, "--pubsub", "--pubsub-partitions=1")
	if err != nil {
		t.Fatal(err)
	}
	if err := cluster.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	const topic = "projects/shop/topics/orders"
	node, address := cluster.Nodes[0], cluster.Addresses()[0]
	grpc, rest := dial(t, address), newRESTClient(t, address)
	if _, err := grpc.CreateTopic(t.Context(), &pubsubpb.Topic{Name: topic}); err != nil {
		t.Fatal(err)
	}
	publish := func(ctx context.Context) error {
		_, err := grpc.Publish(ctx,
			&pubsubpb.PublishRequest{Topic: topic, Messages: []*pubsubpb.PubsubMessage{{Data: []byte("gRPC")}}})
		return err
	}

	node.Pause()
	time.Sleep(200 * time.Millisecond) // the signal takes effect
	short, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	var requests sync.WaitGroup
	for range 60 {
		requests.Go(func() { _ = publish(short) })
		requests.Go(func() {
			request, _ := http.NewRequestWithContext(short, http.MethodPost, rest.url+"/v1/"+topic+":publish",
				strings.NewReader(`{"messages":[{"data":"UkVTVA=="}]}`))
			request.Header.Set("Content-Type", "application/json")
			if response, err := rest.client.Do(request); err == nil {
				_ = response.Body.Close()
			}
		})
	}
	requests.Wait()
	time.Sleep(200 * time.Millisecond) // the transports send their cancellations
	node.Resume()

	if err := publish(t.Context()); err != nil {
		t.Fatal(err)
	}
	fetched, err := node.Client.Fetch(t.Context(), client.FetchRequest{Topic: "shop.orders"})
	if err != nil {
		t.Fatal(err)
	}
	if len(fetched.Messages) != 1 {
		t.Errorf("%d messages were stored; want only the one whose client waited", len(fetched.Messages))
	}
}
