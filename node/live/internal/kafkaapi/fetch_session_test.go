package kafkaapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// session makes the requests of one fetch session for the topic t.
type session struct {
	conn
	next *kmsg.FetchRequest
}

// offsets changes the next request, which is otherwise empty.
func (s *session) offsets(partition int32, offset int64) *kmsg.FetchRequestTopicPartition {
	topic := &s.next.Topics[0]
	topic.Partitions = append(topic.Partitions,
		kmsg.FetchRequestTopicPartition{Partition: partition, FetchOffset: offset, PartitionMaxBytes: 1 << 20})
	return &topic.Partitions[len(topic.Partitions)-1]
}

// expect compares the next response, as partition:code:[log start, high watermark) and records.
func (s *session) expect(what, want string) {
	s.t.Helper()
	resp := call[*kmsg.FetchResponse](s.conn, s.next)
	var got []string
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			got = append(got, fmt.Sprintf("%d:%d:[%d,%d)%s", p.Partition, p.ErrorCode, p.LogStartOffset, p.HighWatermark,
				values(p)))
		}
	}
	equal(s.t, what+": code", resp.ErrorCode, 0)
	equal(s.t, what, strings.Join(got, " "), want)
	s.next.SessionID, s.next.Topics[0].Partitions, s.next.ForgottenTopics = resp.SessionID, nil, nil
	s.next.SessionEpoch++
}

// With three nodes, n1 leads some of the partitions and forwards the others.
func TestASessionReportsOnlyChanges(t *testing.T) {
	c := start(t, 3)
	s := &session{c.conn, kafkatest.Fetch("t", 0, 0, 0)}
	s.expect("the full response", "0:0:[0,0) 1:0:[0,0) 2:0:[0,0)")
	s.expect("no change", "")
	s.next.MaxWaitMillis = 60_000
	for partition := range int32(3) {
		c.produce(kafkatest.Produce("t", partition, kafkatest.Plain("a")), 0, 0)
		want := fmt.Sprintf("%d:0:[0,1)0=a", partition)
		s.expect("a record", want)
		s.expect("the client has kept its offset", want)
		s.offsets(partition, 1)
	}
	s.next.MaxWaitMillis = 0
	s.expect("at the end again", "")
}

func TestASessionsPartitionsTakeTurns(t *testing.T) {
	c := start(t, 1)
	s := &session{c.conn, kafkatest.Fetch("t", 0, 0, 0)}
	s.next.MaxBytes = 1
	s.expect("the full response", "0:0:[0,0) 1:0:[0,0) 2:0:[0,0)")
	for partition := range int32(3) {
		c.produce(kafkatest.Produce("t", partition, kafkatest.Plain("a")), 0, 0)
	}
	s.expect("first", "0:0:[0,1)0=a 1:0:[0,1) 2:0:[0,1)")
	s.expect("second", "1:0:[0,1)0=a")
	s.next.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "t", Partitions: []int32{2}}}
	s.expect("third", "0:0:[0,1)0=a")
	s.next.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "t", Partitions: []int32{0, 1}}}
	s.expect("nothing is left", "")
	equal(t, "the ID of an empty session", s.next.SessionID, 0)
}

func TestAnIdleSessionLearnsOfErrors(t *testing.T) {
	c := start(t, 1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	byName, byID := &session{c.conn, kafkatest.Fetch("t", 1)}, &session{c.conn, kafkatest.Fetch("t", 1)}
	topic := c.describe("t")
	byID.next.Version, byID.next.Topics[0].TopicID = 13, topic.TopicID
	failed := func(code kafka.Code) string { return fmt.Sprintf("0:%d:[-1,-1)", code) }
	for _, s := range []*session{byName, byID} {
		s.expect("the full response", "0:0:[0,1)")
		s.offsets(0, 1).CurrentLeaderEpoch = topic.Partitions[0].LeaderEpoch + 1
		s.expect("a wrong epoch", failed(kafka.UnknownLeaderEpoch))
		s.offsets(0, 2)
		s.expect("beyond the end", failed(kafka.OffsetOutOfRange))
		s.expect("still beyond the end", failed(kafka.OffsetOutOfRange))
		s.offsets(0, 1).CurrentLeaderEpoch = topic.Partitions[0].LeaderEpoch
		s.expect("the error has ended", "0:0:[0,1)")
	}
	must(c.Call(&kmsg.DeleteRecordsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}}}}))
	byName.expect("a new log start", "0:0:[1,1)")

	c.recreate()
	byID.expect("the old ID", failed(kafka.UnknownTopicID))
	byName.expect("the old epoch", failed(kafka.FencedLeaderEpoch))
	byName.offsets(0, 0)
	byName.expect("the new topic", "0:0:[0,2)0=new0 1=new1")

	byID.next.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{TopicID: topic.TopicID, Partitions: []int32{0}}}
	byID.next.Topics = append(byID.next.Topics, kafkatest.Fetch("", 0).Topics[0], kafkatest.Fetch("", 1).Topics[0])
	byID.next.Topics[2].TopicID = c.describe("t").TopicID
	byID.expect("an unknown ID beside the new one", failed(kafka.UnknownTopicID)+" 0:0:[0,2)1=new1")
}
