package kafkaapi_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func (c conn) setTimestampType(change string) {
	req := &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{alteration("t", change)}}
	equal(c.t, change, call[*kmsg.IncrementalAlterConfigsResponse](c, req).Resources[0].ErrorCode, 0)
}

func (c conn) produced(batch []byte) kmsg.ProduceResponseTopicPartition {
	return call[*kmsg.ProduceResponse](c, kafkatest.Produce("t", 0, batch)).Topics[0].Partitions[0]
}

func TestLogAppendTime(t *testing.T) {
	c := start(t, 1)
	const future = 4_000_000_000_000 // the producer's clock is far ahead
	equal(t, "append time with CreateTime", c.produced(stamped(100)).LogAppendTime, -1)
	want := []int64{100} // by offset

	c.setTimestampType("set message.timestamp.type=LogAppendTime")
	equal(t, "configuration", c.overrides("t"), "message.timestamp.type=LogAppendTime")
	topic := must(c.native.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: "t"}))
	equal(t, "shown as applied", topic.GetLogAppendTime() && len(topic.GetUnusedKafkaConfig()) == 0, true)
	batches := [][]byte{stamped(future, 5, -1)}
	for _, codec := range kafkatest.Codecs() {
		batches = append(batches, codec.Batch(future, kafkatest.Events(3)...))
	}
	for _, batch := range batches {
		at := c.produced(batch).LogAppendTime
		want = append(want, at, at, at)
	}
	first, last := want[1], want[len(want)-1]
	stored := must(c.native.Fetch(t.Context(), client.FetchRequest{Topic: "t", Offset: 1})).Messages[0]
	equal(t, "the response's time", first, stored.AppendTime.UnixMilli())
	equal(t, "the event time of a native consumer", stored.EventTime.UnixMilli(), future)
	equal(t, "a lookup", c.listOffset(11, "t", 101), [3]int64{0, 1, first})
	equal(t, "a lookup of the producer's time", c.listOffset(11, "t", last+1), [3]int64{0, -1, -1})
	equal(t, "the highest timestamp", c.listOffset(11, "t", -3)[2], last)

	// As in Kafka, a change applies only to later records.
	c.setTimestampType("delete message.timestamp.type")
	equal(t, "append time with CreateTime again", c.produced(stamped(200)).LogAppendTime, -1)
	want = append(want, 200)
	for from := range want { // a fetch from within a compressed batch converts it
		records := must(kafkatest.Records(c.fetch(kafkatest.Fetch("t", int64(from)))[0].RecordBatches))
		equal(t, "records", len(records), len(want)-from)
		for _, r := range records {
			equal(t, "timestamp", r.Timestamp, want[r.Offset])
		}
	}
}
