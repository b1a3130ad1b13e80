package kafkaapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/types/known/emptypb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

const accept, release, reject = sharegroup.Accept, sharegroup.Release, sharegroup.Reject

// shareMember consumes partitions of topic t as a member of group g.
type shareMember struct {
	conn
	id         string
	topic      [16]byte
	partitions []int32
	epoch      int32
	maxRecords int32
}

func (c *cluster) topicID(name string) [16]byte {
	req := kafkatest.Metadata(name)
	req.Version = 12
	return call[*kmsg.MetadataResponse](c.conn, req).Topics[0].TopicID
}

func (c *cluster) shareMember(id string, partitions ...int32) *shareMember {
	return &shareMember{conn: c.dial("n1"), id: id, topic: c.topicID("t"), partitions: partitions, maxRecords: 500}
}

func (c *cluster) configureGroup(keysAndValues ...string) kafka.Code {
	resp := call[*kmsg.IncrementalAlterConfigsResponse](c.conn, kafkatest.ConfigureGroup("g", keysAndValues...))
	return kafka.Code(resp.Resources[0].ErrorCode)
}

func (c *cluster) shareSubscription() *tapedeckv1.GetSubscriptionResponse {
	return must(c.native.GetSubscription(c.t.Context(), shareRef))
}

func (m *shareMember) request(waitMillis int32) *kmsg.ShareFetchRequest {
	req := kafkatest.ShareFetch("g", m.id, m.topic, m.partitions...)
	req.ShareSessionEpoch, req.MaxWaitMillis, req.MaxRecords = m.epoch, waitMillis, m.maxRecords
	m.epoch++
	return req
}

// acquire formats the records as value#delivery. It fails if the acquired offsets are not those of the records.
func (m *shareMember) acquire(waitMillis int32) string {
	m.t.Helper()
	for began := time.Now(); ; { // a response can be empty before the wait ends
		records := m.format(call[*kmsg.ShareFetchResponse](m.conn, m.request(waitMillis)))
		if records != "" || waitMillis != longWait || time.Since(began) > longWait*time.Millisecond {
			return records
		}
	}
}

func (m *shareMember) format(resp *kmsg.ShareFetchResponse) string {
	m.t.Helper()
	equal(m.t, "the code of the fetch", resp.ErrorCode, 0)
	var all []string
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			equal(m.t, "the code of a partition: "+text(p.ErrorMessage), p.ErrorCode, 0)
			records := must(kafkatest.Records(p.Records))
			for _, r := range p.AcquiredRecords {
				for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
					equal(m.t, "the offset of a record", records[0].Offset, offset)
					all = append(all, fmt.Sprintf("%s#%d", records[0].Value, r.DeliveryCount))
					records = records[1:]
				}
			}
			equal(m.t, "records that are not acquired", len(records), 0)
		}
	}
	return strings.Join(all, " ")
}

func (m *shareMember) acknowledge(first int64, types ...int8) kafka.Code {
	req := kafkatest.ShareAcknowledge("g", m.id, m.epoch, m.topic, m.partitions[0], first, types...)
	req.IsRenewAck = slices.Contains(types, sharegroup.Renew)
	m.epoch++
	resp := call[*kmsg.ShareAcknowledgeResponse](m.conn, req)
	equal(m.t, "the code of the request", resp.ErrorCode, 0)
	return kafka.Code(resp.Topics[0].Partitions[0].ErrorCode)
}

const longWait = 30_000

var shareRef = &tapedeckv1.GetSubscriptionRequest{Subscription: "t/g"}

func TestShareGroupFromJoinToDiscard(t *testing.T) {
	c := start(t, 1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("old")), 0, 0)
	joined := call[*kmsg.ShareGroupHeartbeatResponse](c.conn, kafkatest.ShareJoin("g", "a", "t", "missing"))
	equal(t, "the assignment", fmt.Sprint(joined.Assignment.TopicPartitions[0].Partitions), "[0 1 2]")
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a", "b", "c", "d")), 0, 1)
	c.produce(kafkatest.Produce("t", 1, kafkatest.Plain("elsewhere")), 0, 0)

	a, b := c.shareMember("a", 0), c.shareMember("b", 0)
	a.maxRecords = 3
	equal(t, "the first fetch", a.acquire(longWait), "a#1 b#1 c#1")
	equal(t, "the rest of the batch", b.acquire(longWait), "d#1")
	equal(t, "another member's record", a.acknowledge(3, accept, accept), kafka.InvalidRecordState)
	equal(t, "a renewal", a.acknowledge(1, sharegroup.Renew), 0)
	equal(t, "acknowledgements", a.acknowledge(1, accept, release, reject), 0)
	equal(t, "a second accept", a.acknowledge(1, accept), kafka.InvalidRecordState)
	equal(t, "a gap", b.acknowledge(4, sharegroup.Gap), 0)
	b.maxRecords = 1
	got := []string{b.acquire(longWait), b.acquire(longWait)}
	slices.Sort(got)
	equal(t, "the released record and the gap", fmt.Sprint(got), "[b#2 d#1]")
	equal(t, "accepting the gap", b.acknowledge(4, accept), 0)
	for delivery := 3; delivery <= 6; delivery++ { // Kafka would stop at five
		b.acknowledge(2, release)
		equal(t, "a redelivery", b.acquire(longWait), fmt.Sprintf("b#%d", delivery))
	}
	b.acknowledge(2, reject)
	eventually(t, "two messages are discarded", func() bool { return c.shareSubscription().GetDiscarded() == 2 })
	s := c.shareSubscription()
	equal(t, "the limit", s.GetMaxDeliveryAttempts(), 0)
	equal(t, "the lag, which is in the other partition", s.GetLag(), 1)
	equal(t, "the diagnosis", s.GetDiagnosis().GetCause(), tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_DISCARDING)
	listed := must(c.native.ListGroups(t.Context(), &tapedeckv1.ListGroupsRequest{})).GetGroups()[0]
	equal(t, "the group's diagnosis", listed.GetDiagnosis().GetCause(), s.GetDiagnosis().GetCause())

	deleted := func() kafka.Code {
		req := &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"g"}}
		return kafka.Code(call[*kmsg.DeleteGroupsResponse](c.conn, req).Groups[0].ErrorCode)
	}
	equal(t, "deleting a group with a member", deleted(), kafka.NonEmptyGroup)
	equal(t, "a consumer's join", kafka.Code(call[*kmsg.ConsumerGroupHeartbeatResponse](c.conn,
		kafkatest.ConsumerJoin("g", "x", "t")).ErrorCode), kafka.GroupIDNotFound)
	leave := kafkatest.ShareJoin("g", "a")
	leave.MemberEpoch = -1
	equal(t, "leaving", call[*kmsg.ShareGroupHeartbeatResponse](c.conn, leave).ErrorCode, 0)
	equal(t, "deleting the group", deleted(), 0)
	equal(t, "deleting it again", deleted(), kafka.GroupIDNotFound)
	if _, err := c.native.GetSubscription(t.Context(), shareRef); err == nil {
		t.Error("the subscription has outlived its group")
	}
}

func TestACrashDeadLettersOnlyTheRecordThatCausesIt(t *testing.T) {
	c := start(t, 1)
	equal(t, "a missing dead-letter topic", c.configureGroup("errors.deadletterqueue.topic.name", "dlq.t"),
		kafka.InvalidConfig)
	must(c.native.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "dlq.t", Partitions: 1, Replicas: 1}))
	equal(t, "the configuration", c.configureGroup("errors.deadletterqueue.topic.name", "dlq.t",
		"share.auto.offset.reset", "earliest", "share.delivery.count.limit", "3"), 0)
	headers := []kmsg.Header{{Key: "trace", Value: []byte("7")}}
	c.produce(kafkatest.Produce("t", 0, kafkatest.Batch(kmsg.RecordBatch{ProducerID: -1}, nil,
		kmsg.Record{Value: []byte("poison"), Headers: headers}, kmsg.Record{Value: []byte("fine")})), 0, 0)

	for handled := 0; handled < 4; handled++ {
		m := c.shareMember(fmt.Sprint("m", handled), 0)
		switch got := m.acquire(longWait); got {
		case "fine#3":
			equal(t, "the accept", m.acknowledge(1, accept), 0)
		case "poison#1 fine#1", "poison#2 fine#2", "poison#3":
			_ = m.Close()
		default:
			t.Fatalf("got %q", got)
		}
	}
	var letters []kafkatest.Record
	eventually(t, "the dead letter arrives", func() bool {
		letters = must(kafkatest.Records(c.fetch(kafkatest.Fetch("dlq.t", 0))[0].RecordBatches))
		return len(letters) > 0 && c.shareSubscription().GetLag() == 0
	})
	equal(t, "dead letters", len(letters), 1)
	got := map[string]string{}
	for _, h := range letters[0].Headers {
		got[h.Key] = string(h.Value)
	}
	for key, want := range map[string]string{"trace": "7", "__dlq.errors.topic": "t", "__dlq.errors.offset": "0",
		"__dlq.errors.group": "g", "__dlq.errors.delivery.count": "3", "tapedeck.dead-letter.cause": "member-lost"} {
		equal(t, key, got[key], want)
	}

	equal(t, "a later change", c.configureGroup("share.record.lock.duration.ms", "20000"), 0)
	equal(t, "the ack deadline", c.shareSubscription().GetAckDeadline().GetSeconds(), 20)
	equal(t, "discarding", c.shareSubscription().GetDiscardsMessages(), false)
}

func TestAReleasedRecordHasItsLastAttemptAlone(t *testing.T) {
	c := start(t, 1)
	equal(t, "the configuration", c.configureGroup("share.auto.offset.reset", "earliest",
		"share.delivery.count.limit", "2"), 0)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a", "b", "c")), 0, 0)
	m := c.shareMember("m", 0)
	equal(t, "the first attempts", m.acquire(longWait), "a#1 b#1 c#1")
	equal(t, "the releases", m.acknowledge(0, release, release, release), 0)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("d", "e")), 0, 3)

	// The member keeps every record, which holds back none of the others.
	got := []string{m.acquire(longWait)}
	for len(strings.Fields(strings.Join(got, " "))) < 5 {
		got = append(got, m.acquire(longWait))
	}
	for _, alone := range []string{"a#2", "b#2", "c#2"} {
		if !slices.Contains(got, alone) {
			t.Errorf("no fetch had only %s: %q", alone, got)
		}
	}
}

func TestAShareGroupUsesAnOperatorsSubscription(t *testing.T) {
	c := start(t, 1)
	must(c.native.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "ordered"}))
	refused := call[*kmsg.ShareGroupHeartbeatResponse](c.conn, kafkatest.ShareJoin("ordered", "a", "t"))
	if !strings.Contains(text(refused.ErrorMessage), "t/ordered is ordered") {
		t.Errorf("a member of an ordered subscription got %d, %q", refused.ErrorCode, text(refused.ErrorMessage))
	}

	must(c.native.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "g",
		Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true, Filter: `attributes["v"] != "h"`}))
	keyed := func(key, value string) kmsg.Record {
		return kmsg.Record{Key: []byte(key), Value: []byte(value), Headers: []kmsg.Header{{Key: "v", Value: []byte(value)}}}
	}
	c.produce(kafkatest.Produce("t", 0, kafkatest.Batch(kmsg.RecordBatch{ProducerID: -1}, nil,
		keyed("k", "k1"), keyed("hidden", "h"), keyed("k", "k2"), keyed("l", "l1"))), 0, 0)
	a := c.shareMember("a", 0)
	equal(t, "the first record of each key", a.acquire(longWait), "k1#1 l1#1")
	equal(t, "a second fetch", a.acquire(0), "")
	equal(t, "a reject without a dead-letter topic", a.acknowledge(0, reject), kafka.InvalidRecordState)
	equal(t, "the rejected record", a.acquire(longWait), "k1#2")
	a.acknowledge(0, accept)
	equal(t, "the key's next record", a.acquire(longWait), "k2#1")
	equal(t, "a limit that would drop messages", c.configureGroup("share.delivery.count.limit", "2"), kafka.InvalidConfig)

	must(c.native.Seek(t.Context(), &tapedeckv1.SeekRequest{Subscription: "t/g",
		Target: &tapedeckv1.SeekRequest_Earliest{Earliest: &emptypb.Empty{}}}))
	equal(t, "an accept from before a seek", a.acknowledge(2, accept), kafka.InvalidRecordState)
	equal(t, "the share group", c.shareSubscription().GetShareGroup(), "g")
	if err := c.native.DeleteGroup(t.Context(), "g"); err != nil {
		t.Fatal(err)
	}
	equal(t, "the share group after its deletion", c.shareSubscription().GetShareGroup(), "")
}

func TestAShareFetchWaitsForEachOfItsTopics(t *testing.T) {
	c := start(t, 1)
	must(c.native.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "u", Partitions: 1, Replicas: 1}))
	a, other := c.shareMember("a", 0), c.shareMember("other", 1, 2)
	open := a.request(0)
	open.Topics = append(open.Topics, kafkatest.ShareFetch("g", "a", c.topicID("u"), 0).Topics...)
	equal(t, "the first fetch", a.format(call[*kmsg.ShareFetchResponse](a.conn, open)), "")
	must(other.Send(other.request(longWait))) // it waits for other partitions, and must not hide these
	for _, topic := range []string{"t", "u"} {
		correlation := must(a.Send(a.request(longWait)))
		c.produce(kafkatest.Produce(topic, 0, kafkatest.Plain(topic)), 0, 0)
		resp := &kmsg.ShareFetchResponse{Version: 2}
		if err := a.Receive(correlation, resp); err != nil {
			t.Fatal(err)
		}
		equal(t, "a waiting fetch", a.format(resp), topic+"#1")
		if topic == "t" { // a member that holds records may wait only briefly
			equal(t, "the acknowledgement", a.acknowledge(0, accept), 0)
		}
	}

	req := &kmsg.DeleteTopicsRequest{Version: 4, TopicNames: []string{"u"}}
	equal(t, "deleting a share group's topic", call[*kmsg.DeleteTopicsResponse](c.conn, req).Topics[0].ErrorCode, 0)
}

func TestShareOffsetsAreTheCursors(t *testing.T) {
	c := start(t, 1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a", "b", "c")), 0, 0)
	alter := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: 0, StartOffset: 1}}}}}
	equal(t, "a reset", call[*kmsg.AlterShareGroupOffsetsResponse](c.conn, alter).Topics[0].Partitions[0].ErrorCode, 0)
	a := c.shareMember("a", 0)
	equal(t, "the records", a.acquire(longWait), "b#1 c#1")
	a.acknowledge(2, accept)
	describe := func() []kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
		req := &kmsg.DescribeShareGroupOffsetsRequest{Version: 1,
			Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}}
		return call[*kmsg.DescribeShareGroupOffsetsResponse](c.conn, req).Groups[0].Topics
	}
	p := describe()[0].Partitions[0]
	equal(t, "the start offset and the lag", fmt.Sprint(p.StartOffset, p.Lag), "1 1")
	listed := call[*kmsg.ListGroupsResponse](c.conn, &kmsg.ListGroupsRequest{Version: 5}).Groups[0]
	equal(t, "the list", listed.Group+" "+listed.GroupType+" "+listed.GroupState, "g share Empty")

	remove := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g",
		Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}}
	equal(t, "the deletion", call[*kmsg.DeleteShareGroupOffsetsResponse](c.conn, remove).Topics[0].ErrorCode, 0)
	equal(t, "the topics after it", len(describe()), 0)
}

// franz-go sends its next fetch before its acknowledgements, and librdkafka asks the nodes in turn.
func TestAFetchDoesNotWaitLongForItsOwnMember(t *testing.T) {
	c := start(t, 1)
	must(c.native.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "g",
		Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true}))
	record := kmsg.Record{Key: []byte("k"), Value: []byte("v")}
	c.produce(kafkatest.Produce("t", 0, kafkatest.Batch(kmsg.RecordBatch{ProducerID: -1}, nil,
		slices.Repeat([]kmsg.Record{record}, 50)...)), 0, 0)
	a := c.shareMember("a", 0)
	// A machine that stalls for seconds gets a full wait, so one early response in many is enough.
	for offset := range int64(50) {
		equal(t, "the key's next record", a.acquire(longWait), "v#1")
		const waitMillis = 1500
		began := time.Now()
		equal(t, "a fetch behind the key", a.acquire(waitMillis), "")
		if time.Since(began) < waitMillis*time.Millisecond {
			return
		}
		a.acknowledge(offset, accept)
	}
	t.Error("every fetch has used its whole wait")
}

func TestAHeartbeatKeepsAConsumerInItsSubscription(t *testing.T) {
	c := start(t, 1)
	beat := kafkatest.ShareJoin("g", "a", "t")
	beat.MemberEpoch = call[*kmsg.ShareGroupHeartbeatResponse](c.conn, beat).MemberEpoch
	beat.SubscribedTopicNames = nil
	c.shareMember("a", 0).acquire(0)
	fetched := c.shareSubscription().GetMembers()[0].GetLastSeen().AsTime()
	eventually(t, "the member is seen without a fetch", func() bool {
		call[*kmsg.ShareGroupHeartbeatResponse](c.conn, beat)
		members := c.shareSubscription().GetMembers()
		return len(members) == 1 && members[0].GetLastSeen().AsTime().Sub(fetched) > 200*time.Millisecond
	})
}

func TestAShareGroupWithoutMembersKeepsItsName(t *testing.T) {
	c := start(t, 1)
	c.shareMember("a", 0).acquire(0) // it creates the subscription, and the coordinator knows nothing of it
	commit := &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}}
	code := call[*kmsg.OffsetCommitResponse](c.conn, commit).Topics[0].Partitions[0].ErrorCode
	equal(t, "a commit", kafka.Code(code), kafka.GroupIDNotFound)
	joined := call[*kmsg.ShareGroupHeartbeatResponse](c.conn, kafkatest.ShareJoin("g", "a", "t"))
	equal(t, "a share consumer's join", joined.ErrorCode, 0)
}

func TestAShareSessionAndItsResponsesAreBounded(t *testing.T) {
	m := start(t, 1).shareMember("a")
	m.topic[15]++ // no topic has this ID
	const step = 20_000
	for first := int32(0); ; first += step {
		m.partitions = nil
		for p := range int32(step) {
			m.partitions = append(m.partitions, first+p)
		}
		resp := call[*kmsg.ShareFetchResponse](m.conn, m.request(0))
		if first == 100_000 {
			equal(t, "a session beyond the limit", kafka.Code(resp.ErrorCode), kafka.ShareSessionLimitReached)
			return
		}
		equal(t, "the errors in a response", len(resp.Topics[0].Partitions), step+min(int(first), 1000))
	}
}

func TestAFetchConfirmsItsAcknowledgementsWithoutWaitingForRecords(t *testing.T) {
	c := start(t, 1)
	a := c.shareMember("a", 0)
	a.acquire(0)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("v")), 0, 0)
	equal(t, "the record", a.acquire(longWait), "v#1")
	req := a.request(longWait)
	req.Topics[0].Partitions[0].AcknowledgementBatches = []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
		{AcknowledgeTypes: []int8{accept}}}
	began := time.Now()
	resp := call[*kmsg.ShareFetchResponse](a.conn, req)
	equal(t, "the accept", resp.Topics[0].Partitions[0].AcknowledgeErrorCode, 0)
	equal(t, "using the whole wait", time.Since(began) >= longWait*time.Millisecond, false)
}
