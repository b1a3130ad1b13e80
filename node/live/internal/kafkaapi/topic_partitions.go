package kafkaapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
)

// maxPagePartitions is Kafka's default of max.request.partition.size.limit.
const maxPagePartitions = 2000

// describeTopicPartitions is Metadata in pages, which are sorted by topic name.
func (r *request) describeTopicPartitions(req *kmsg.DescribeTopicPartitionsRequest,
	resp *kmsg.DescribeTopicPartitionsResponse) {
	c := &call.GetRouting{AllTopics: len(req.Topics) == 0}
	for _, t := range req.Topics {
		c.Topics = append(c.Topics, t.Topic)
	}
	var cursor kmsg.DescribeTopicPartitionsRequestCursor
	if req.Cursor != nil {
		cursor = *req.Cursor
	}
	isForeignCursor := req.Cursor != nil && !c.AllTopics && !slices.Contains(c.Topics, cursor.Topic)
	if isForeignCursor || cursor.Partition < 0 {
		for _, name := range c.Topics {
			resp.Topics = append(resp.Topics, r.failedTopic(name, kafka.InvalidRequest))
		}
		return
	}
	room := min(max(int(req.ResponsePartitionLimit), 1), maxPagePartitions)
	c.From, c.MinPartitions = cursor.Topic, int(cursor.Partition)+room
	routing, b, failures := r.routeTopics(c, false)
	if b == nil {
		r.sendElsewhere(errNoQuorum)
		return
	}
	names := slices.Clone(c.Topics)
	byName := map[string]call.TopicRouting{}
	for _, t := range routing.Topics {
		names, byName[t.Name] = append(names, t.Name), t
	}
	names = distinct(names)
	first, _ := slices.BinarySearch(names, cursor.Topic)
	authorized := r.authorizer()
	for _, name := range names[first:] {
		if room == 0 {
			resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name}
			return
		}
		t, exists := byName[name]
		topic := r.failedTopic(name, failures[name])
		topic.AuthorizedOperations = authorized(kmsg.ACLResourceTypeTopic, name)
		if !exists {
			resp.Topics = append(resp.Topics, topic)
			continue
		}
		topic.TopicID = r.uuidOf(t.ID)
		from := 0
		if name == cursor.Topic {
			from = min(int(cursor.Partition), len(t.Partitions))
		}
		to := min(len(t.Partitions), from+room)
		for i := from; i < to; i++ {
			p := r.describePartition(b, &t, i)
			topic.Partitions = append(topic.Partitions, kmsg.DescribeTopicPartitionsResponseTopicPartition{
				ErrorCode: p.ErrorCode, Partition: p.Partition, LeaderID: p.Leader, LeaderEpoch: p.LeaderEpoch,
				Replicas: p.Replicas, ISR: p.ISR, OfflineReplicas: p.OfflineReplicas,
				EligibleLeaderReplicas: []int32{}, LastKnownELR: []int32{}})
		}
		room -= to - from
		resp.Topics = append(resp.Topics, topic)
		if to < len(t.Partitions) {
			resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name, Partition: int32(to)}
			return
		}
	}
}

func (r *request) failedTopic(name string, code kafka.Code) kmsg.DescribeTopicPartitionsResponseTopic {
	topic := kmsg.NewDescribeTopicPartitionsResponseTopic()
	topic.Topic, topic.ErrorCode = &name, r.code(code)
	return topic
}
