package kafkaapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafka"
)

// The special timestamps of ListOffsets.
const (
	latestTimestamp   = -1
	earliestTimestamp = -2
)

func (r *request) listOffsets(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	c := &call.LocatePartitions{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			where := model.Start{Kind: model.StartLatest} // gives both bounds without reading a batch
			if p.Timestamp >= 0 {
				where = model.Start{Kind: model.StartTime, Time: kafka.Wall(p.Timestamp)}
			}
			c.Positions = append(c.Positions,
				call.Position{Topic: t.Topic, Partition: model.Partition(p.Partition), Locate: call.Locate{Where: where}})
		}
	}
	results := r.locate(c)
	for _, t := range req.Topics {
		topic := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out, found := kmsg.NewListOffsetsResponseTopicPartition(), results[0]
			switch out.Partition, results = p.Partition, results[1:]; {
			case found.Err != nil:
				out.ErrorCode = r.readCode(found.Err)
			case p.Timestamp == latestTimestamp:
				out.Offset = int64(found.HighWatermark)
			case p.Timestamp == earliestTimestamp:
				out.Offset = int64(found.LogStart)
			case p.Timestamp < 0:
				out.ErrorCode = r.code(kafka.UnsupportedVersion)
			case found.Offset < found.HighWatermark:
				out.Offset, out.Timestamp = int64(found.Offset), max(p.Timestamp, kafka.Millis(found.OldestTime))
			}
			topic.Partitions = append(topic.Partitions, out)
		}
		resp.Topics = append(resp.Topics, topic)
	}
}
