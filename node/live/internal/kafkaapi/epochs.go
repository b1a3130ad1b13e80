package kafkaapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

func (r *request) offsetForLeaderEpoch(req *kmsg.OffsetForLeaderEpochRequest, resp *kmsg.OffsetForLeaderEpochResponse) {
	c := &call.LocatePartitions{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			c.Positions = append(c.Positions, call.Position{Topic: t.Topic, Partition: model.Partition(p.Partition),
				Locate: call.Locate{Where: model.Start{Kind: model.StartLatest}}})
		}
	}
	results := r.locate(c)
	for _, t := range req.Topics {
		topic := kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			found := results[0]
			results = results[1:]
			out := kmsg.OffsetForLeaderEpochResponseTopicPartition{Partition: p.Partition, LeaderEpoch: kafka.NoEpoch,
				EndOffset: -1}
			epochs := kafka.EpochsAt(found)
			code := epochs.Check(p.CurrentLeaderEpoch)
			switch {
			case code != kafka.None:
				out.ErrorCode = r.code(code)
			case found.Err != nil:
				out.ErrorCode = r.readCode(found.Err)
			default:
				// A consumer in a gap would take a lower end for a truncation of the log, and reset its position.
				out.LeaderEpoch, out.EndOffset = epochs.End(p.LeaderEpoch, found.LogStart, found.LastPosition())
			}
			topic.Partitions = append(topic.Partitions, out)
		}
		resp.Topics = append(resp.Topics, topic)
	}
}
