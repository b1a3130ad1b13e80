package kafkaapi_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/disk/objectstore/filestore"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

func stamped(timestamps ...int64) []byte {
	records := make([]kmsg.Record, len(timestamps))
	for i, timestamp := range timestamps {
		records[i] = kmsg.Record{Value: []byte("v"), TimestampDelta64: timestamp - timestamps[0]}
	}
	return kafkatest.Batch(kmsg.RecordBatch{ProducerID: -1, FirstTimestamp: timestamps[0]}, nil, records...)
}

// listOffset returns the error code, offset and timestamp of partition 0.
func (c conn) listOffset(version int16, topic string, timestamp int64) [3]int64 {
	req := kafkatest.ListOffsets(topic, timestamp)
	req.Version = version
	p := call[*kmsg.ListOffsetsResponse](c, req).Topics[0].Partitions[0]
	return [3]int64{int64(p.ErrorCode), p.Offset, p.Timestamp}
}

// The expected responses are those of Kafka 4.4.
func TestListOffsets(t *testing.T) {
	c := start(t, 1)
	equal(t, "highest timestamp of nothing", c.listOffset(11, "t", -3), [3]int64{0, -1, -1})
	c.produce(kafkatest.Produce("t", 0, stamped(-1)), 0, 0)
	equal(t, "highest timestamp of a record without one", c.listOffset(11, "t", -3), [3]int64{0, 0, -1})
	c.produce(kafkatest.Produce("t", 0, stamped(100, 300, 200, 300)), 0, 1)
	c.produce(kafkatest.Produce("t", 0, stamped(50, 300)), 0, 5)
	for timestamp, want := range map[int64][3]int64{
		0: {0, 1, 100}, 100: {0, 1, 100}, 200: {0, 2, 300}, 301: {0, -1, -1}, math.MaxInt64: {0, -1, -1},
		-1: {0, 7, -1}, -2: {0, 0, -1}, -3: {0, 2, 300}, -4: {0, 0, -1}, -5: {0, -1, -1}, -6: {0, -1, -1},
		-7: {35, -1, -1},
	} {
		equal(t, fmt.Sprint("timestamp ", timestamp), c.listOffset(11, "t", timestamp), want)
	}
	for timestamp, since := range map[int64]int16{-3: 7, -4: 8, -5: 9, -6: 11} {
		equal(t, fmt.Sprint("error before version ", since), c.listOffset(since-1, "t", timestamp)[0], 35)
		equal(t, fmt.Sprint("error in version ", since), c.listOffset(since, "t", timestamp)[0], 0)
	}

	req := kafkatest.ListOffsets("t", -1)
	req.Topics = append(req.Topics, req.Topics[0])
	topics := call[*kmsg.ListOffsetsResponse](c.conn, req).Topics
	equal(t, "topics, partitions and error of a repeated partition",
		[3]int{len(topics), len(topics[0].Partitions), int(topics[0].Partitions[0].ErrorCode)}, [3]int{1, 1, 42})
}

func TestListOffsetsOfEvictedRecords(t *testing.T) {
	dir := t.TempDir()
	c := start(t, 1, func(cfg *live.Config) { cfg.ObjectStore = must(filestore.Open(dir, 8)) })
	c.createTopic("u", 1, 1, "local.retention.ms=1000")
	now := time.Now()
	var timestamps []int64
	for hours := 10; hours > 0; hours-- {
		timestamps = append(timestamps, now.Add(-time.Duration(hours)*time.Hour).UnixMilli())
	}
	c.produce(kafkatest.Produce("u", 0, stamped(timestamps...)), 0, 0)
	eventually(t, "the records are evicted", func() bool {
		topic := must(c.native.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: "u"}))
		return topic.GetPartitions()[0].GetTiering().GetLocalStart() == 10
	})
	for timestamp, want := range map[int64][3]int64{
		timestamps[4]: {0, 4, timestamps[4]}, -3: {0, 9, timestamps[9]}, -4: {0, 10, -1}, -5: {0, 9, -1}, -6: {0, 10, -1},
	} {
		equal(t, fmt.Sprint("timestamp ", timestamp), c.listOffset(11, "u", timestamp), want)
	}
}
