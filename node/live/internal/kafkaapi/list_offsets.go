package kafkaapi

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// The special timestamps of ListOffsets.
const (
	latestTimestamp        = -1
	earliestTimestamp      = -2
	maxTimestamp           = -3
	earliestLocalTimestamp = -4
	latestTieredTimestamp  = -5
	pendingUploadTimestamp = -6
)

// hasTimestamp reports whether a version of ListOffsets knows a timestamp.
func hasTimestamp(version int16, timestamp int64) bool {
	switch timestamp {
	case maxTimestamp:
		return version >= 7
	case earliestLocalTimestamp:
		return version >= 8
	case latestTieredTimestamp:
		return version >= 9
	case pendingUploadTimestamp:
		return version >= 11
	}
	return timestamp >= earliestTimestamp
}

// offsetQuery is one partition of a ListOffsets request.
type offsetQuery struct {
	topicPartition
	timestamp int64
	epoch     int32 // the leader epoch that the client knows
	refusal   kafka.Code
}

// offsetQueries returns the partitions of a request. As in Kafka, a repeated one is refused, and listed once.
func offsetQueries(req *kmsg.ListOffsetsRequest) (queries []offsetQuery) {
	index := map[topicPartition]int{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			q := offsetQuery{topicPartition: topicPartition{t.Topic, p.Partition}, timestamp: p.Timestamp,
				epoch: p.CurrentLeaderEpoch}
			if i, repeated := index[q.topicPartition]; repeated {
				queries[i].refusal = kafka.InvalidRequest
				continue
			}
			if !hasTimestamp(req.Version, p.Timestamp) {
				q.refusal = kafka.UnsupportedVersion
			}
			index[q.topicPartition] = len(queries)
			queries = append(queries, q)
		}
	}
	return queries
}

func (q offsetQuery) position() call.Position {
	p := call.Position{Topic: q.topic, Partition: model.Partition(q.partition)}
	p.Where.Kind = model.StartLatest // gives both bounds without reading a batch
	switch {
	case q.refusal != kafka.None: // only the permission matters
	case q.timestamp >= 0:
		p.Where.Kind, p.Timestamp = model.StartTimestamp, q.timestamp
	case q.timestamp == maxTimestamp:
		p.Where.Kind = model.StartMaxTimestamp
	case q.timestamp <= earliestLocalTimestamp:
		p.Tier = true
	}
	return p
}

// answer returns the offset and the timestamp of the response. Each is -1 if there is none.
func (q offsetQuery) answer(found call.LocatedPosition) (offset, timestamp int64) {
	tier := found.Tier
	switch q.timestamp {
	case latestTimestamp:
		return int64(found.HighWatermark), -1
	case earliestTimestamp:
		return int64(found.LogStart), -1
	case earliestLocalTimestamp:
		if tier == nil {
			return int64(found.LogStart), -1
		}
		return int64(max(found.LogStart, tier.LocalStart)), -1
	case latestTieredTimestamp:
		if tier != nil && tier.TieredEnd > found.LogStart {
			return int64(tier.TieredEnd) - 1, -1
		}
	case pendingUploadTimestamp:
		if tier != nil {
			return int64(max(found.LogStart, tier.TieredEnd)), -1
		}
	default:
		if found.Offset < found.HighWatermark {
			return int64(found.Offset), found.Timestamp
		}
	}
	return -1, -1
}

func (r *request) listOffsets(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	// Without transactions, read_uncommitted (0) and read_committed (1) are the same.
	if req.IsolationLevel != 0 && req.IsolationLevel != 1 {
		r.refuseListOffsets(req, resp)
		return
	}
	queries := offsetQueries(req)
	c := &call.LocatePartitions{Positions: make([]call.Position, len(queries))}
	for i, q := range queries {
		c.Positions[i] = q.position()
	}
	topics := map[string]int{} // in resp.Topics
	for i, found := range r.locate(c) {
		q := queries[i]
		at, listed := topics[q.topic]
		if !listed {
			at = len(resp.Topics)
			topics[q.topic] = at
			resp.Topics = append(resp.Topics, kmsg.ListOffsetsResponseTopic{Topic: q.topic})
		}
		resp.Topics[at].Partitions = append(resp.Topics[at].Partitions, r.listedOffset(q, found))
	}
}

func (r *request) listedOffset(q offsetQuery, found call.LocatedPosition) kmsg.ListOffsetsResponseTopicPartition {
	out := kmsg.NewListOffsetsResponseTopicPartition()
	out.Partition = q.partition
	denied := found.Err != nil && found.Err.Code == model.PermissionDenied
	refusal := cmp.Or(q.refusal, kafka.EpochsAt(found).Check(q.epoch))
	switch {
	case refusal != kafka.None && !denied:
		out.ErrorCode = r.code(refusal)
	case found.Err == nil:
		out.Offset, out.Timestamp = q.answer(found)
		if out.Offset >= 0 {
			out.LeaderEpoch = kafka.FirstEpoch(found.FoundTopic)
		}
	case found.Err.Code == model.FailedPrecondition && found.Err.Reason == "":
		// The lookup needs a cluster upgrade. Clients would take UNSUPPORTED_FOR_MESSAGE_FORMAT for "no such record".
		out.ErrorCode = r.code(kafka.UnsupportedVersion)
	default:
		out.ErrorCode = r.readCode(found.Err)
	}
	return out
}

// refuseListOffsets responds as Kafka does to an unknown isolation level.
func (r *request) refuseListOffsets(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	for _, t := range req.Topics {
		topic := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out := kmsg.NewListOffsetsResponseTopicPartition()
			out.Partition = p.Partition
			out.ErrorCode = r.code(kafka.UnknownServerError)
			topic.Partitions = append(topic.Partitions, out)
		}
		resp.Topics = append(resp.Topics, topic)
	}
}
