package pubsub

import (
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

func TestCompactedTopic(t *testing.T) {
	t.Parallel()
	cluster, stubs := startCluster(t, 1)
	q := newQueue(t, stubs, "state", &pubsubpb.Subscription{EnableMessageOrdering: true})
	native, err := client.New(client.Config{Addresses: cluster.Addresses()})
	q.ok(native, err)
	defer native.Close()
	topics, err := native.ListTopics(t.Context())
	q.ok(topics, err)
	q.publish("a b c")
	q.ok(native.UpdateTopic(t.Context(), &tapedeckv1.UpdateTopicRequest{Topic: topics[0].GetName(), Force: true,
		Cleanup: &tapedeckv1.Cleanup{Policy: tapedeckv1.CleanupPolicy_CLEANUP_POLICY_COMPACT,
			MaxCompactionLag: durationpb.New(time.Second)}}))
	deadline, tick := time.Now().Add(time.Minute), time.Tick(50*time.Millisecond)
	for compacted := uint64(0); compacted == 0 && time.Now().Before(deadline); <-tick {
		topic, err := native.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: topics[0].GetName()})
		q.ok(topic, err)
		for _, p := range topic.GetPartitions() {
			compacted += p.GetCompaction().GetCompactedEnd()
		}
	}
	q.consume("c")
	q.publish("d")
	q.stream(&streamRequest{}).expect("d")
	_, err = stubs.Publish(t.Context(), &pubsubpb.PublishRequest{Topic: q.sub.GetTopic(),
		Messages: []*pubsubpb.PubsubMessage{{Data: []byte("no key")}}})
	wantError(t, err, codes.InvalidArgument, "is compacted")
}
