package kafkaapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func TestATopicOfAKafkaClientPlacesKeysAsJavaDoes(t *testing.T) {
	c := start(t, 1)
	c.createTopic("u", 8, 1)
	producer := must(c.native.NewProducer(t.Context(), "u"))
	for key, want := range javaPartitions {
		got := must(producer.Publish(t.Context(), &client.Message{Key: []byte(key), Tombstone: true}))
		equal(t, "the partition of "+key, got.Partition, want)
	}
}

// javaPartitions are those of Kafka's Java client 4.4.0, among eight.
var javaPartitions = map[string]uint32{"a": 4, "bo": 4, "ada": 5, "lamp": 4, "chair": 4, "customer-42": 1}

func TestCreatePartitionsIsRefusedOverABacklog(t *testing.T) {
	c := start(t, 1)
	must(c.native.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "s"}))
	grow := func(validateOnly bool) kmsg.CreatePartitionsResponseTopic {
		req := &kmsg.CreatePartitionsRequest{ValidateOnly: validateOnly,
			Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 4}}}
		return call[*kmsg.CreatePartitionsResponse](c.conn, req).Topics[0]
	}
	equal(t, "a validation without a backlog", grow(true).ErrorCode, 0)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	for _, validateOnly := range []bool{true, false} {
		got := grow(validateOnly)
		equal(t, fmt.Sprint("the code with validateOnly ", validateOnly), kafka.Code(got.ErrorCode), kafka.PolicyViolation)
		equal(t, "the override is named", strings.Contains(text(got.ErrorMessage), "t --partitions 4 --force"), true)
	}
	equal(t, "topics", topicCodes(c.metadata()), "t:0:3")
}
