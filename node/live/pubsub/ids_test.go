package pubsub

import (
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
)

func TestRepeatedIDGetsTheFirstMessageID(t *testing.T) {
	t.Parallel()
	cluster, c := startCluster(t, 1)
	newRESTClient(t, cluster.Addresses()[0]).createOrders()
	withID := func(id string) *pubsubpb.PubsubMessage {
		return &pubsubpb.PubsubMessage{Attributes: map[string]string{"tapedeck.id": id}}
	}
	first, err := c.publishOrders(t, withID("a"))
	if err != nil {
		t.Fatal(err)
	}
	second, err := c.publishOrders(t, withID("b"), withID("a"))
	if err != nil || second[0] == first[0] || second[1] != first[0] {
		t.Fatalf("the publishes returned %v and %v, error %v", first, second, err)
	}
}
