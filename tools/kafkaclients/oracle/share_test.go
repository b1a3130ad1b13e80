//go:build integration

package oracle

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// This file and the other share_ files compare share groups. Their sequences use the same comparison and list of
// differences as the others, but choose their requests from what has happened so far. They fetch only partition 0 of
// the topic a, because Kafka divides the limits of a fetch among partitions in no defined way.

const (
	shareSteps   = 40
	shareMembers = 2
)

// shareAPIs are sent only by these sequences.
var shareAPIs = []kmsg.Key{kmsg.ShareGroupHeartbeat, kmsg.ShareGroupDescribe, kmsg.ShareFetch, kmsg.ShareAcknowledge,
	kmsg.DescribeShareGroupOffsets, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets, kmsg.ListConfigResources}

// shareSequence is a test case with one share group.
type shareSequence struct {
	*sequence
	group, topic string
	topicID      [16]byte // Kafka's
	consumers    [shareMembers]*shareConsumer
	records      []shareRecord // by offset
	isDiscarding bool          // a record was given up since the offsets were last described
}

// shareConsumer is a member with a connection of its own, which its session needs.
type shareConsumer struct {
	link
	id                   string
	theirEpoch, ourEpoch int32 // of its membership; 0: it is not a member
	sessionEpoch         int32 // of its next request; 0: it has no session
}

// shareRecord is a record's state according to Kafka's responses. It guides the choice of requests, and judges nothing.
type shareRecord struct {
	holder     *shareConsumer
	deliveries int16
	isDone     bool
}

func (r shareRecord) isAvailable() bool { return r.holder == nil && !r.isDone }

func oneOf[T any](s *shareSequence, values ...T) T { return values[s.uniform(len(values))] }

func (s *sequence) runShare() {
	q := &shareSequence{sequence: s, group: s.prefix + "share", topic: s.prefix + "a"}
	s.deliveryLimit = 5
	for i := range q.consumers {
		// Kafka's sessions need an ID in the form of a UUID.
		q.consumers[i] = &shareConsumer{link: s.newLink(), id: fmt.Sprintf("%dAAAAAAAAAAAAAAAAAAAAA", i+1)}
		defer q.consumers[i].close()
	}
	s.step(createTopic(q.topic, 2))
	q.topicID = s.topicIDs[0]
	if s.uniform(4) == 3 {
		q.runAdministration()
		return
	}
	q.startGroup()
	for steps := 1 + s.uniform(shareSteps); steps > 0 && !s.diverged; steps-- {
		q.stepConsumer(oneOf(q, q.consumers[:]...))
	}
	q.endGroup()
}

// version draws one of the versions that both brokers serve.
func (s *shareSequence) version(key kmsg.Key) int16 {
	api, isServed := s.versions[key]
	if !isServed {
		s.t.Fatalf("Tapedeck does not advertise %s", key.Name())
	}
	return api.MaxVersion - int16(s.uniform(int(api.MaxVersion-api.MinVersion)+1))
}

// send compares the responses to a request in a drawn version.
func (s *shareSequence) send(req kmsg.Request) kmsg.Response {
	req.SetVersion(s.version(kmsg.Key(req.Key())))
	return s.exchange(s.link, req)
}

// startGroup lets the group start at the earliest record, at a given one, or by default after the latest.
func (s *shareSequence) startGroup() {
	s.produce()
	if s.uniform(2) == 1 {
		s.deliveryLimit = oneOf[int16](s, 2, 10)
	}
	// Without a limit of its own, a group on Tapedeck has none, and backs off.
	s.setConfig("share.delivery.count.limit", fmt.Sprint(s.deliveryLimit))
	start := len(s.records)
	switch s.uniform(4) {
	case 0, 1:
		start = 0
		s.setConfig("share.auto.offset.reset", "earliest")
	case 2:
		start = 1
		s.alterOffsets(s.group, s.topic, 0, 1)
	}
	for i := range start {
		s.records[i].isDone = true
	}
	s.join(s.consumers[0])
	s.fetch(s.consumers[0], time.Second) // Kafka finds the latest offset only now
}

func (s *shareSequence) produce() {
	var values []string
	for range oneOf(s, 1, 3, 6) {
		values = append(values, fmt.Sprint("v", len(s.records)))
		s.records = append(s.records, shareRecord{})
	}
	s.exchange(s.link, kafkatest.Produce(s.topic, 0, kafkatest.Plain(values...)))
}

func (s *shareSequence) stepConsumer(c *shareConsumer) {
	switch n := s.uniform(24); {
	case n < 4:
		s.produce()
	case n < 10 || (n < 19 && c.sessionEpoch == 0):
		s.fetch(c, 0)
	case n < 16:
		s.acknowledge(c)
	case n == 16:
		s.acknowledgeInFetch(c)
	case n == 17:
		s.acknowledgeBadly(c)
	case n == 18:
		s.endSession(c)
	case n == 19:
		s.misuseSession(c)
	case n == 20:
		s.stepMembership(c)
	case n == 21:
		s.describeOffsets(s.group)
	default:
		s.administer(s.group)
	}
}

// endGroup empties the group, which allows the changes that a group with members refuses.
func (s *shareSequence) endGroup() {
	for _, c := range s.consumers {
		if c.sessionEpoch > 0 && !s.diverged {
			s.endSession(c)
		}
		if c.theirEpoch > 0 && !s.diverged {
			s.leave(c)
		}
	}
	steps := []func(){
		func() { s.describeGroup(s.group) },
		func() { s.describeOffsets(s.group) },
		// No fetch follows, because Kafka can serve it from the state that it has cached before the reset.
		func() { s.alterOffsets(s.group, s.topic, 0, int64(s.uniform(len(s.records)+1))) },
		func() { s.describeOffsets(s.group) },
		func() { s.deleteOffsets(s.group, s.topic) },
		func() { s.describeOffsets(s.group) },
		func() { s.send(&kmsg.DeleteGroupsRequest{Groups: []string{s.group}}) },
		func() { s.describeGroup(s.group) },
		s.listGroups,
	}
	for _, step := range steps {
		if !s.diverged {
			step()
		}
	}
}

func (s *shareSequence) stepMembership(c *shareConsumer) {
	switch n := s.uniform(4); {
	case c.theirEpoch == 0:
		s.join(c)
	case n == 0:
		s.leave(c)
	case n == 1:
		s.heartbeat(c, s.heartbeatOf(c))
	default:
		req := s.heartbeatOf(c)
		oneOf(s, invalidShareHeartbeats...)(req)
		s.heartbeat(c, req)
	}
}

var invalidShareHeartbeats = []func(*kmsg.ShareGroupHeartbeatRequest){
	func(r *kmsg.ShareGroupHeartbeatRequest) { r.GroupID = "" },
	func(r *kmsg.ShareGroupHeartbeatRequest) { r.GroupID += "-missing" },
	func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberID = "" },
	func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberID = "unknown" },
	func(r *kmsg.ShareGroupHeartbeatRequest) { r.RackID = new("") },
	func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberEpoch += 50 },
	func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberEpoch = -2 },
	func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberEpoch = 0 }, // a join without topics
}

func (s *shareSequence) heartbeatOf(c *shareConsumer) *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: s.group, MemberID: c.id, MemberEpoch: c.theirEpoch}
}

// heartbeat compares one exchange. Each broker has epochs of its own.
func (s *shareSequence) heartbeat(c *shareConsumer, req *kmsg.ShareGroupHeartbeatRequest) {
	ours := *req
	if ours.MemberEpoch > 0 {
		ours.MemberEpoch += c.ourEpoch - c.theirEpoch
	}
	s.history = append(s.history, show(req))
	s.judge(req, sendHeartbeat(s.toKafka, req, &c.theirEpoch), sendHeartbeat(s.toTapedeck, &ours, &c.ourEpoch))
}

func sendHeartbeat(to *client, req *kmsg.ShareGroupHeartbeatRequest, epoch *int32) *kmsg.ShareGroupHeartbeatResponse {
	resp := to.call(req).(*kmsg.ShareGroupHeartbeatResponse)
	if resp.ErrorCode == 0 {
		*epoch = max(0, resp.MemberEpoch)
	}
	return resp
}

// join compares the first responses that have partitions. The brokers need different numbers of heartbeats for them.
func (s *shareSequence) join(c *shareConsumer) {
	req := s.heartbeatOf(c)
	req.SubscribedTopicNames = []string{s.topic}
	// Kafka assigns a partition only once it has stored its start. With two members, it divides them.
	wanted := 2
	if slices.ContainsFunc(s.consumers[:], func(c *shareConsumer) bool { return c.theirEpoch > 0 }) {
		wanted, s.hasSeveralMembers = 1, true
	}
	awaitPartitions := func(to *client, epoch *int32) (resp *kmsg.ShareGroupHeartbeatResponse) {
		await("a share consumer has partitions", func() bool {
			next := *req
			next.MemberEpoch = *epoch
			resp = sendHeartbeat(to, &next, epoch)
			hasTopic := resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0
			return resp.ErrorCode != 0 || (hasTopic && len(resp.Assignment.TopicPartitions[0].Partitions) >= wanted)
		})
		return resp
	}
	s.history = append(s.history, show(req))
	s.judge(req, awaitPartitions(s.toKafka, &c.theirEpoch), awaitPartitions(s.toTapedeck, &c.ourEpoch))
	s.settleMembers()
}

func (s *shareSequence) leave(c *shareConsumer) {
	req := s.heartbeatOf(c)
	req.MemberEpoch = -1
	s.heartbeat(c, req)
	s.settleMembers()
}

// settleMembers lets all members take their new assignments.
func (s *shareSequence) settleMembers() {
	for _, c := range s.consumers {
		if c.theirEpoch > 0 {
			req := s.heartbeatOf(c)
			sendHeartbeat(s.toKafka, req, &c.theirEpoch)
			req.MemberEpoch = c.ourEpoch
			sendHeartbeat(s.toTapedeck, req, &c.ourEpoch)
		}
	}
}
