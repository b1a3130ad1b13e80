package kafkaapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// createTopic takes configs as key=value.
func (c conn) createTopic(name string, partitions int32, replicas int16, configs ...string) (kafka.Code, string) {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: replicas}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	out := call[*kmsg.CreateTopicsResponse](c, &kmsg.CreateTopicsRequest{Version: 4, ValidateOnly: name == "dry",
		Topics: []kmsg.CreateTopicsRequestTopic{t}}).Topics[0]
	return kafka.Code(out.ErrorCode), text(out.ErrorMessage)
}

func TestTopicAdministration(t *testing.T) {
	c := start(t, 1)
	long := "KSTREAM-" + strings.Repeat("X", 241)
	for _, row := range []struct {
		name       string
		partitions int32
		replicas   int16
		want       kafka.Code
	}{
		{long, -1, -1, 0}, {"T", 2, 1, 0}, {"dry", 1, 1, 0}, {"t", 3, 1, kafka.TopicAlreadyExists},
		{long + "X", 1, 1, kafka.InvalidTopic}, {"u", 0, 1, kafka.InvalidPartitions},
		{"u", 1, 2, kafka.InvalidReplicationFactor}, {"u", 1, 3, kafka.InvalidReplicationFactor},
	} {
		code, _ := c.createTopic(row.name, row.partitions, row.replicas)
		equal(t, fmt.Sprint(row), code, row.want)
	}
	c.produce(kafkatest.Produce(long, 0, kafkatest.Plain("a")), 0, 0)
	must(c.native.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "T", Name: "s"}))

	grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 4}}}
	for _, want := range []kafka.Code{0, kafka.InvalidPartitions} {
		equal(t, "CreatePartitions", call[*kmsg.CreatePartitionsResponse](c.conn, grow).Topics[0].ErrorCode, int16(want))
	}
	deleted := call[*kmsg.DeleteTopicsResponse](c.conn,
		&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{long, "T", "u"}})
	for i, want := range []kafka.Code{0, kafka.PolicyViolation, kafka.UnknownTopicOrPartition} {
		equal(t, "DeleteTopics", deleted.Topics[i].ErrorCode, int16(want))
	}
	equal(t, "advice", text(deleted.Topics[1].ErrorMessage), `topic "T" has the subscription T/s; delete them first`)
	equal(t, "topics", topicCodes(c.metadata()), "T:0:2 t:0:4")
}

func TestDeleteRecords(t *testing.T) {
	c := start(t, 1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a", "b", "c")), 0, 0)
	deleteBefore := func(offset int64) [2]int64 {
		p := call[*kmsg.DeleteRecordsResponse](c.conn, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}}}}).Topics[0].Partitions[0]
		return [2]int64{int64(p.ErrorCode), p.LowWatermark}
	}
	equal(t, "inside a batch", deleteBefore(2), [2]int64{0, 2})
	equal(t, "below the start", deleteBefore(1), [2]int64{0, 2})
	equal(t, "beyond the end", deleteBefore(4), [2]int64{1, -1})

	equal(t, "restart", c.Restart("n1"), nil)
	c.conn = c.dial("n1")
	equal(t, "a deleted offset", c.fetch(kafkatest.Fetch("t", 1))[0].ErrorCode, int16(kafka.OffsetOutOfRange))
	equal(t, "the rest", values(c.fetch(kafkatest.Fetch("t", 2))[0]), "2=c")
	for _, timestamp := range []int64{-2, 0} {
		found := call[*kmsg.ListOffsetsResponse](c.conn, kafkatest.ListOffsets("t", timestamp))
		equal(t, "the first offset", found.Topics[0].Partitions[0].Offset, 2)
	}
	equal(t, "all", deleteBefore(-1), [2]int64{0, 3})
}
