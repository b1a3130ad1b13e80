package pubsub

import (
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

func TestOrderingKeysArePlacedAsJavaDoes(t *testing.T) {
	t.Parallel()
	cluster, stubs := startCluster(t, 1)
	q := newQueue(t, stubs, "keys", &pubsubpb.Subscription{})
	native, err := client.New(client.Config{Addresses: cluster.Addresses()})
	q.ok(native, err)
	defer native.Close()
	topics, err := native.ListTopics(t.Context())
	q.ok(topics, err)
	name := topics[0].GetName()
	q.ok(native.UpdateTopic(t.Context(), &tapedeckv1.UpdateTopicRequest{Topic: name, Partitions: new(uint32(8))}))
	q.publish("a")
	topic, err := native.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: name})
	q.ok(topic, err)
	const partitionOfK = 0 // in Kafka's Java client
	if topic.GetPartitions()[partitionOfK].GetHighWatermark() != 1 {
		t.Errorf("the message is not in partition %d of %v", partitionOfK, topic.GetPartitions())
	}
}
