package kafkaapi_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

func TestReservedTopicsAreNotCreated(t *testing.T) {
	c := start(t, 1, func(cfg *live.Config) { cfg.Kafka.AutoCreateTopics = true })
	for _, name := range []string{"__consumer_offsets", "__transaction_state", "__share_group_state",
		"__cluster_metadata"} {
		code, _ := c.createTopic(name, 1, 1)
		equal(t, "CreateTopics for "+name, code, kafka.InvalidRequest)
		equal(t, "name:code:partitions", topicCodes(c.metadata(name)), name+":3:0")
	}
	equal(t, "all topics", topicCodes(c.metadata()), "t:0:3")
	for _, name := range []string{"_schemas", "__debezium-heartbeat.x", "__consumer_offsets_copy"} {
		equal(t, "name:code:partitions", topicCodes(c.metadata(name)), name+":0:1")
		code, _ := c.createTopic(name+"2", 1, 1)
		equal(t, "CreateTopics for "+name+"2", code, kafka.None)
	}
}

func TestExistingReservedTopicCanBeReadAndDeleted(t *testing.T) {
	const name = "__consumer_offsets"
	c := start(t, 1, func(cfg *live.Config) { cfg.Kafka.AutoCreateTopics = true })
	must(c.native.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: name, Partitions: 1, Replicas: 1}))
	c.produce(kafkatest.Produce(name, 0, kafkatest.Plain("a")), 0, 0)
	equal(t, "name:code:partitions", topicCodes(c.metadata(name)), name+":0:1")
	equal(t, "records", values(c.fetch(kafkatest.Fetch(name, 0))[0]), "0=a")
	deleted := call[*kmsg.DeleteTopicsResponse](c.conn, &kmsg.DeleteTopicsRequest{TopicNames: []string{name}})
	equal(t, "DeleteTopics", deleted.Topics[0].ErrorCode, 0)
	equal(t, "afterwards", topicCodes(c.metadata(name)), name+":3:0")
}
