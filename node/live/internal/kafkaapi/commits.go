package kafkaapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafka"
)

// commit returns the code of each offset, and the error of the whole request.
func (r *request) commit(c *call.CommitOffsets) (codes []kafka.Code, err *model.Error) {
	result, err := submit[*call.OffsetsCommitted](r.ctx, r, c, 0)
	for i := range c.Offsets {
		if err != nil {
			codes = append(codes, kafka.CommitCode(err, nil))
		} else {
			codes = append(codes, kafka.CommitCode(nil, result.Errs[i]))
		}
	}
	return codes, err
}

func (r *request) offsetCommit(req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse) {
	c := &call.CommitOffsets{GroupMemberRef: memberRef(req.Group, req.MemberID, req.InstanceID, req.Generation)}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			o := call.GroupOffset{Topic: t.Topic, Partition: model.Partition(p.Partition), Offset: p.Offset}
			if p.Metadata != nil {
				o.Metadata = *p.Metadata
			}
			c.Offsets = append(c.Offsets, o)
		}
	}
	codes, err := r.commit(c)
	if kafka.GroupCode(err) == kafka.TopicAuthorizationFailed && len(req.Topics) > 1 {
		for i := range req.Topics { // a denied topic does not fail the others
			single := *req
			single.Topics = req.Topics[i : i+1]
			r.offsetCommit(&single, resp)
		}
		return
	}
	for _, t := range req.Topics {
		topic := kmsg.OffsetCommitResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions,
				kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: r.code(codes[0])})
			codes = codes[1:]
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

func (r *request) offsetDelete(req *kmsg.OffsetDeleteRequest, resp *kmsg.OffsetDeleteResponse) {
	c := &call.CommitOffsets{GroupMemberRef: memberRef(req.Group, "", nil, -1), Delete: true}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			c.Offsets = append(c.Offsets, call.GroupOffset{Topic: t.Topic, Partition: model.Partition(p.Partition)})
		}
	}
	codes, err := r.commit(c)
	code := kafka.GroupCode(err)
	topicFailed := code == kafka.NonEmptyGroup || code == kafka.TopicAuthorizationFailed
	if err != nil && !topicFailed {
		resp.ErrorCode, resp.Topics = r.code(code), nil
		return
	}
	if topicFailed && len(req.Topics) > 1 { // a topic that is in use or denied does not fail the others
		for i := 0; i < len(req.Topics) && resp.ErrorCode == 0; i++ {
			single := *req
			single.Topics = req.Topics[i : i+1]
			r.offsetDelete(&single, resp)
		}
		return
	}
	for _, t := range req.Topics {
		topic := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions,
				kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: r.code(codes[0])})
			codes = codes[1:]
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

// getOffsets reads a group's offsets, and reports which of the requested topics the caller may not see.
func (r *request) getOffsets(req *kmsg.OffsetFetchRequest,
) (group *call.GroupDescription, denied map[string]bool, err *model.Error) {
	c := call.GetGroup{GroupRef: call.GroupRef{Group: req.Group}, Offsets: true}
	for _, t := range req.Topics {
		c.Topics = append(c.Topics, t.Topic)
	}
	group, err = submit[*call.GroupDescription](r.ctx, r, new(c), 0)
	if kafka.GroupCode(err) != kafka.TopicAuthorizationFailed || len(c.Topics) == 1 {
		return group, nil, err
	}
	topics := distinct(c.Topics)
	c.Topics, denied = nil, map[string]bool{}
	for _, topic := range topics {
		_, err := submit[*call.LookupResult](r.ctx, r, &call.Lookup{Topic: topic}, 0)
		if denied[topic] = err != nil && err.Code == model.PermissionDenied; !denied[topic] {
			c.Topics = append(c.Topics, topic)
		}
	}
	group, err = submit[*call.GroupDescription](r.ctx, r, &c, 0)
	return group, denied, err
}

// offsetFetch reports a permanent failure in every partition too. A client that took it for a missing offset would
// reset its position.
func (r *request) offsetFetch(req *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
	group, denied, err := r.getOffsets(req)
	code := kafka.GroupCode(err)
	if code == kafka.CoordinatorNotAvailable {
		// After this code, librdkafka gives up on the partitions until the next rebalance. After a disconnect, it asks again.
		r.sendElsewhere(err)
		return
	}
	if err != nil {
		group = &call.GroupDescription{}
	}
	if code == kafka.GroupIDNotFound {
		code = kafka.None
	} else if code != kafka.TopicAuthorizationFailed {
		resp.ErrorCode = int16(code)
	}
	add := func(o call.GroupOffset) {
		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].Topic != o.Topic {
			resp.Topics = append(resp.Topics, kmsg.OffsetFetchResponseTopic{Topic: o.Topic})
		}
		topic, code := &resp.Topics[len(resp.Topics)-1], int16(code)
		if denied[o.Topic] {
			code = r.code(kafka.TopicAuthorizationFailed)
		}
		topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseTopicPartition{Partition: int32(o.Partition),
			Offset: o.Offset, LeaderEpoch: -1, Metadata: &o.Metadata, ErrorCode: code})
	}
	r.code(code)
	committed := map[topicPartition]call.GroupOffset{}
	for _, o := range group.Offsets {
		if committed[topicPartition{o.Topic, int32(o.Partition)}] = o; req.Topics == nil {
			add(o)
		}
	}
	answered := map[topicPartition]bool{} // repetitions would multiply the metadata
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			key := topicPartition{t.Topic, p}
			o, ok := committed[key]
			if !ok {
				o = call.GroupOffset{Topic: t.Topic, Partition: model.Partition(p), Offset: call.NoOffset}
			}
			if !answered[key] {
				answered[key] = true
				add(o)
			}
		}
	}
}
