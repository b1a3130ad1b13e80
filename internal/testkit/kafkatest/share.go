package kafkatest

import "github.com/twmb/franz-go/pkg/kmsg"

// ShareJoin returns the first heartbeat of a share group's member.
func ShareJoin(group, member string, topics ...string) *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: group, MemberID: member, SubscribedTopicNames: topics}
}

// ShareFetch returns a request that opens a session with some partitions of a topic, and does not wait.
func ShareFetch(group, member string, topic [16]byte, partitions ...int32) *kmsg.ShareFetchRequest {
	named := kmsg.ShareFetchRequestTopic{TopicID: topic}
	for _, p := range partitions {
		named.Partitions = append(named.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	return &kmsg.ShareFetchRequest{Version: 2, GroupID: &group, MemberID: &member, MinBytes: 1, MaxBytes: 1 << 20,
		MaxRecords: 500, BatchSize: 500, Topics: []kmsg.ShareFetchRequestTopic{named}}
}

// ShareAcknowledge returns a request with one acknowledgement for each offset of a partition from first on.
func ShareAcknowledge(group, member string, epoch int32, topic [16]byte, partition int32, first int64, types ...int8,
) *kmsg.ShareAcknowledgeRequest {
	batch := kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
		FirstOffset: first, LastOffset: first + int64(len(types)) - 1, AcknowledgeTypes: types}
	named := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: partition}
	named.AcknowledgementBatches = append(named.AcknowledgementBatches, batch)
	return &kmsg.ShareAcknowledgeRequest{Version: 2, GroupID: &group, MemberID: &member, ShareSessionEpoch: epoch,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{
			{TopicID: topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{named}}}}
}

// ConfigureGroup returns a request that sets keys of a group's configuration, each followed by its value.
func ConfigureGroup(group string, keysAndValues ...string) *kmsg.IncrementalAlterConfigsRequest {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: group}
	for i := 0; i < len(keysAndValues); i += 2 {
		resource.Configs = append(resource.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: keysAndValues[i], Value: &keysAndValues[i+1]})
	}
	return &kmsg.IncrementalAlterConfigsRequest{Version: 1,
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
}
