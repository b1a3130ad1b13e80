package kafkaapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// commit returns the reason why each offset was left out, or nil, and the error of the whole request.
func (r *request) commit(c *call.CommitOffsets) (offsetErrs []*model.Error, err *model.Error) {
	result, err := submit[*call.OffsetsCommitted](r.ctx, r, c, 0)
	if err != nil {
		return make([]*model.Error, len(c.Offsets)), err
	}
	return result.Errs, nil
}

func (r *request) offsetCommit(req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse) {
	topics := r.resolveTopics(len(req.Topics), req.Version >= offsetsByID, func(i int) (string, uuid) {
		return req.Topics[i].Topic, req.Topics[i].TopicID
	})
	sender := memberRef(req.Group, req.MemberID, req.InstanceID, req.Generation)
	resp.Topics = r.commitTopics(sender, req.Topics, topics)
}

func (r *request) commitTopics(sender call.GroupMemberRef, asked []kmsg.OffsetCommitRequestTopic, topics []topicRef,
) (out []kmsg.OffsetCommitResponseTopic) {
	c := &call.CommitOffsets{GroupMemberRef: sender}
	for i, t := range topics {
		if t.err != nil {
			continue
		}
		for _, p := range asked[i].Partitions {
			o := call.GroupOffset{Topic: t.name, TopicID: t.id, Partition: model.Partition(p.Partition), Offset: p.Offset}
			if p.Metadata != nil {
				o.Metadata = *p.Metadata
			}
			o.Epoch = kafka.ToCommitted(p.LeaderEpoch)
			c.Offsets = append(c.Offsets, o)
		}
	}
	offsetErrs, err := r.commit(c)
	if kafka.GroupCode(err) == kafka.TopicAuthorizationFailed && len(topics) > 1 {
		for i := range topics { // a denied topic does not fail the others
			out = append(out, r.commitTopics(sender, asked[i:i+1], topics[i:i+1])...)
		}
		return out
	}
	if err != nil && len(c.Offsets) > 0 {
		r.noteGroupError(sender.Group, []string{c.Offsets[0].Topic}, groupError(err))
	}
	for i, t := range topics {
		topic := kmsg.OffsetCommitResponseTopic{Topic: asked[i].Topic, TopicID: asked[i].TopicID}
		for _, p := range asked[i].Partitions {
			code := kafka.UnknownTopicID
			switch t.err {
			case nil:
				code = t.code(kafka.CommitCode(err, offsetErrs[0]), offsetErrs[0])
				offsetErrs = offsetErrs[1:]
			case errUnconfirmedID:
				code = kafka.CoordinatorNotAvailable
			}
			topic.Partitions = append(topic.Partitions,
				kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: r.code(code)})
		}
		out = append(out, topic)
	}
	return out
}

func (r *request) offsetDelete(req *kmsg.OffsetDeleteRequest, resp *kmsg.OffsetDeleteResponse) {
	c := &call.CommitOffsets{GroupMemberRef: memberRef(req.Group, "", nil, -1), Delete: true}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			c.Offsets = append(c.Offsets, call.GroupOffset{Topic: t.Topic, Partition: model.Partition(p.Partition)})
		}
	}
	offsetErrs, err := r.commit(c)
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
			topic.Partitions = append(topic.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition,
				ErrorCode: r.code(kafka.CommitCode(err, offsetErrs[0]))})
			offsetErrs = offsetErrs[1:]
		}
		resp.Topics = append(resp.Topics, topic)
	}
}
