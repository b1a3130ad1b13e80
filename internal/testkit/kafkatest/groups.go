package kafkatest

import "github.com/twmb/franz-go/pkg/kmsg"

// Join returns the first request of a consumer that joins a group.
func Join(group string) *kmsg.JoinGroupRequest {
	return &kmsg.JoinGroupRequest{Version: 9, Group: group, SessionTimeoutMillis: 60_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}
}

// Commit returns a commit by a client that is not a member.
func Commit(group, topic string, partition int32, offset int64) *kmsg.OffsetCommitRequest {
	return &kmsg.OffsetCommitRequest{Version: 7, Group: group, Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset}}}}}
}

// ConsumerJoin returns the first heartbeat of a member with group.protocol=consumer.
func ConsumerJoin(group, member string, topics ...string) *kmsg.ConsumerGroupHeartbeatRequest {
	return &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: group, MemberID: member, RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: topics, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
}
