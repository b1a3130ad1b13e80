//go:build integration

package oracle

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// groupConfigValues has valid and invalid values of each key.
var groupConfigValues = map[string][]string{
	"share.auto.offset.reset":                   {"earliest", "latest", "by_duration:PT1H", "by_duration:1h", "none"},
	"share.record.lock.duration.ms":             {"15000", "60000", "0", "x"},
	"share.delivery.count.limit":                {"2", "10", "1", "11"},
	"share.partition.max.record.locks":          {"100", "4000", "0"},
	"share.isolation.level":                     {"read_committed", "read_uncommitted", "x"},
	"share.renew.acknowledge.enable":            {"true", "false", "x"},
	"share.session.timeout.ms":                  {"45000", "60000", "0"},
	"errors.deadletterqueue.topic.name":         {"dlq.missing", "", "__internal"},
	"errors.deadletterqueue.copy.record.enable": {"true", "false", "x"},
	"unknown": {"1"},
}

// runAdministration sends requests about a share group without members, a classic group and one that does not exist.
func (s *shareSequence) runAdministration() {
	classic, missing := s.groupNames()[0], s.groupNames()[1]
	s.produce()
	s.exchange(s.link, kafkatest.Commit(classic, s.topic, 0, 1))
	s.alterOffsets(s.group, s.topic, 0, 1)
	for steps := 1 + s.uniform(shareSteps); steps > 0 && !s.diverged; steps-- {
		switch n := s.uniform(8); {
		case n < 3:
			s.stepConfig(oneOf(s, s.group, s.group, missing))
		case n == 3:
			s.heartbeat(&shareConsumer{}, &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: classic, MemberID: "m",
				SubscribedTopicNames: []string{s.topic}})
		case n == 4:
			s.changeGroup(oneOf(s, classic, missing))
		default:
			s.administer(oneOf(s, s.group, s.group, classic, missing))
		}
	}
}

// administer sends a request that changes no share group.
func (s *shareSequence) administer(group string) {
	hasMembers := slices.ContainsFunc(s.consumers[:], func(c *shareConsumer) bool { return c.theirEpoch > 0 })
	switch n := s.uniform(7); {
	case n == 0:
		s.listGroups()
	case n == 1:
		s.describeOffsets(group)
	case n == 2 && hasMembers:
		s.changeGroup(group) // it refuses
	case n < 5 && group == s.group:
		s.useAsConsumerGroup()
	default:
		s.describeGroup(group)
	}
}

func (s *shareSequence) changeGroup(group string) {
	topic := oneOf(s, s.topic, s.topic, s.prefix+"b")
	switch s.uniform(3) {
	case 0:
		s.alterOffsets(group, topic, oneOf[int32](s, 0, 0, 7), 0)
	case 1:
		s.deleteOffsets(group, topic)
	default:
		if group != s.groupNames()[0] { // later steps need the classic group
			s.send(&kmsg.DeleteGroupsRequest{Groups: []string{group}})
		}
	}
}

// useAsConsumerGroup sends a request of another protocol to the share group.
func (s *shareSequence) useAsConsumerGroup() {
	groups := []string{s.group}
	commit := kafkatest.Commit(s.group, s.topic, 0, 1)
	commit.Version = oneOf[int16](s, 8, 9)
	join := kafkatest.Join(s.group)
	join.SessionTimeoutMillis = timeoutMillis
	s.exchange(s.link, oneOf[kmsg.Request](s, commit, join, kafkatest.ConsumerJoin(s.group, "m", s.topic),
		&kmsg.OffsetFetchRequest{Version: 7, Group: s.group},
		&kmsg.DescribeGroupsRequest{Version: oneOf[int16](s, 5, 6), Groups: groups},
		&kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: groups}))
}

func (s *shareSequence) listGroups() {
	s.exchange(s.link, &kmsg.ListGroupsRequest{Version: oneOf[int16](s, 5, 5, 4, 0),
		TypesFilter:  oneOf(s, nil, []string{"share"}, []string{"Classic", "consumer"}),
		StatesFilter: oneOf(s, nil, nil, []string{"Stable"}, []string{"Empty"})})
}

func (s *shareSequence) describeGroup(group string) {
	s.send(&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}, IncludeAuthorizedOperations: s.uniform(2) == 1})
}

func (s *shareSequence) describeOffsets(group string) {
	if s.isDiscarding {
		time.Sleep(backgroundTime)
		s.isDiscarding = false
	}
	type topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic
	wanted := oneOf(s, nil, topics{{Topic: s.topic, Partitions: []int32{0}}},
		topics{{Topic: s.topic, Partitions: []int32{0}}, {Topic: s.prefix + "b", Partitions: []int32{0}}})
	s.send(&kmsg.DescribeShareGroupOffsetsRequest{
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group, Topics: wanted}}})
}

func (s *shareSequence) alterOffsets(group, topic string, partition int32, start int64) {
	s.send(&kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{
			{Partition: partition, StartOffset: start}}}}})
}

func (s *shareSequence) deleteOffsets(group, topic string) {
	s.send(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: group,
		Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}})
}

func (s *shareSequence) stepConfig(group string) {
	key := oneOf(s, slices.Sorted(maps.Keys(groupConfigValues))...)
	switch s.uniform(6) {
	case 0:
		s.send(&kmsg.ListConfigResourcesRequest{
			ResourceTypes: []int8{int8(oneOf(s, kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigResourceTypeTopic, 99))}})
		return
	case 1:
		s.alterConfig(group,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete})
	default:
		s.alterConfig(group,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: new(oneOf(s, groupConfigValues[key]...))})
	}
	if !s.diverged {
		s.exchange(s.link, &kmsg.DescribeConfigsRequest{Version: 4, IncludeSynonyms: s.uniform(4) == 3,
			Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
				ResourceName: group, ConfigNames: oneOf(s, []string{key}, []string{key}, nil)}}})
	}
}

func (s *shareSequence) setConfig(key, value string) {
	s.alterConfig(s.group, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
}

func (s *shareSequence) alterConfig(group string, change kmsg.IncrementalAlterConfigsRequestResourceConfig) {
	s.exchange(s.link, &kmsg.IncrementalAlterConfigsRequest{Version: 1,
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
			ResourceName: group, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change}}}})
	s.toKafka.awaitMetadata()
}
