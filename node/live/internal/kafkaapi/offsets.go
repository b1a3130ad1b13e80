package kafkaapi

import (
	"slices"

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

// maxPositions bounds the partitions of one call, which the gateway starts in a single step.
const maxPositions = model.MaxPartitions

// errRepeated is the result of a position whose partition the request has named before, with another offset or time.
var errRepeated = model.Invalid("partition", "is repeated")

func (r *request) readCode(err *model.Error) int16 {
	if err == errRepeated {
		return r.code(kafka.InvalidRequest)
	}
	return r.code(kafka.ReadCode(err))
}

// locate returns one result per position. A denied topic does not fail the others. Each partition is asked once,
// because every repetition would take one of its places for waiting requests, or read from its disk.
func (r *request) locate(c *call.LocatePartitions) []call.LocatedPosition {
	first := *c
	first.Positions = make([]call.Position, 0, len(c.Positions))
	index := make(map[topicPartition]int, len(c.Positions)) // in first.Positions
	keyOf := func(p call.Position) topicPartition { return topicPartition{p.Topic, int32(p.Partition)} }
	results := make([]call.LocatedPosition, len(c.Positions))
	for i, p := range c.Positions {
		switch at, seen := index[keyOf(p)]; {
		case !seen:
			index[keyOf(p)] = len(first.Positions)
			first.Positions = append(first.Positions, p)
		case p != first.Positions[at]:
			results[i].Err, first.Wait = errRepeated, 0 // like any error, it ends a poll
		}
	}
	found := r.locateDistinct(&first)
	for i, p := range c.Positions {
		if results[i].Err == nil {
			results[i] = found[index[keyOf(p)]]
		}
	}
	return results
}

func (r *request) locateDistinct(c *call.LocatePartitions) []call.LocatedPosition {
	if len(c.Positions) > maxPositions {
		return r.locateParts(c, slices.Collect(slices.Chunk(c.Positions, maxPositions)))
	}
	result, err := submit[*call.LocatePartitionsResult](r.ctx, r, c, c.Wait)
	if err == nil {
		return result.Positions
	}
	var topics [][]call.Position
	for rest := c.Positions; len(rest) > 0 && err.Code == model.PermissionDenied; {
		n := 1
		for n < len(rest) && rest[n].Topic == rest[0].Topic {
			n++
		}
		topics, rest = append(topics, rest[:n]), rest[n:]
	}
	if len(topics) > 1 {
		return r.locateParts(c, topics)
	}
	return slices.Repeat([]call.LocatedPosition{{Err: err}}, len(c.Positions))
}

// locateParts makes a call without a wait for each part of c's positions.
func (r *request) locateParts(c *call.LocatePartitions, parts [][]call.Position) []call.LocatedPosition {
	results := make([][]call.LocatedPosition, len(parts))
	parallel(len(parts), func(i int) {
		results[i] = r.locateDistinct(&call.LocatePartitions{Positions: parts[i], Poll: c.Poll})
	})
	return slices.Concat(results...)
}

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
