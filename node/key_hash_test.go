package node_test

import (
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The clients of release 0.7.0 name no hash. The one for Go sends batches, and the one for TypeScript messages.
func TestAClientThatWouldMisplaceAKeyIsRefused(t *testing.T) {
	c := newCluster(t, 1, core.Limits{})
	c.createTopic("one", 1, 1)
	c.createTopic("two", 2, 1)
	topic := must[*call.GetTopicResult](t)(c.call("n1", &call.GetTopic{Name: "two"})).Topic
	messages := []batch.Message{{Key: []byte("a")}} // xxh64 maps it to partition 1, and murmur2 to 0
	encoded := func(mapVersion uint32) []byte { return batch.Encode(messages, batch.Options{MapVersion: mapVersion}) }
	routed := func(p model.Partition, hash model.KeyHash) *call.Publish {
		producer := must[*call.OpenProducerCallResult](t)(c.call("n1", &call.OpenProducerCall{Name: "p"}))
		return &call.Publish{Topic: "two", TopicID: topic.ID, Messages: messages, HasPartition: true, Partition: p,
			Producer: producer.ID, Epoch: producer.Epoch, KeyHash: hash}
	}
	for _, row := range []struct {
		name      string
		request   call.Client
		isRefused bool
	}{
		{"an old batch", &call.PublishBatch{Topic: "two", Partition: 1, Batch: encoded(1)}, true},
		{"an old batch for one partition", &call.PublishBatch{Topic: "one", Batch: encoded(1)}, false},
		{"an old batch for a chosen partition", &call.PublishBatch{Topic: "two", Partition: 1, Batch: encoded(0)}, false},
		{"a new batch", &call.PublishBatch{Topic: "two", Batch: encoded(1), KeyHash: model.Murmur2}, false},
		{"old messages", routed(1, model.XXH64), true},
		{"old messages in the right partition", routed(0, model.XXH64), false},
		{"new messages for a chosen partition", routed(1, model.Murmur2), false},
		{"a plain request", &call.Publish{Topic: "two", Messages: messages, HasPartition: true, Partition: 1}, false},
	} {
		_, err := c.call("n1", row.request)
		isExplained := err != nil && !err.Retryable() && strings.Contains(err.Message, "upgrade the client")
		if (err != nil) != row.isRefused || isExplained != row.isRefused {
			t.Errorf("%s: got the error %v", row.name, err)
		}
	}
}
