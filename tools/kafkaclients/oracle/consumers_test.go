//go:build integration

package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// This file compares the consumer protocol. Tapedeck assigns after a heartbeat instead of during it, so the responses
// cannot be compared one by one. Each broker gets its own consumers instead, which take the same steps and must see
// the same after each. They ask for the range assignor, whose result is defined.

const (
	consumerSlots = 4
	consumerSteps = 60
	// classicSlot speaks the classic protocol. It is static, so its random ID does not affect the ranges.
	classicSlot = 3
)

// consumerSide is one broker's half of a sequence.
type consumerSide struct {
	*client
	isKafka bool
	group   string
	version int16 // of heartbeats
	ids     map[string][16]byte
	slots   [consumerSlots]consumerSlot
}

// consumerSlot is what a consumer knows. Its partitions have the form "a0".
type consumerSlot struct {
	id             string // empty: not a member
	joins          int
	epoch          int32
	topics         []string
	granted, owned []string
}

func instanceOf(slot int) *string {
	if slot < 2 {
		return nil
	}
	return new(fmt.Sprint("instance", slot))
}

func (s *consumerSide) topic(short string) string { return s.group + short }

func (s *consumerSide) topics(short []string) []string {
	names := []string{}
	for _, name := range short {
		names = append(names, s.topic(name))
	}
	return names
}

func (s *consumerSide) partitionNames(id [16]byte, numbers []int32) (names []string) {
	for short, known := range s.ids {
		for _, number := range numbers {
			if known == id {
				names = append(names, fmt.Sprint(short, number))
			}
		}
	}
	return names
}

func byTopic(partitions []string) map[string][]int32 {
	numbers := map[string][]int32{}
	for _, p := range partitions {
		numbers[p[:1]] = append(numbers[p[:1]], int32(p[1]-'0'))
	}
	return numbers
}

func codeName(code int16) string {
	// The manual's row "Unknown members" explains that these two stand for each other.
	if code == kerr.GroupIDNotFound.Code {
		code = kerr.UnknownMemberID.Code
	}
	if code == 0 {
		return "ok"
	}
	return kerr.TypedErrorForCode(code).Message
}

// heartbeatOf returns a request that changes nothing, or one with all fields.
func (s *consumerSide) heartbeatOf(slot int, isFull bool) *kmsg.ConsumerGroupHeartbeatRequest {
	m := &s.slots[slot]
	req := &kmsg.ConsumerGroupHeartbeatRequest{Version: s.version, Group: s.group, MemberID: cmp.Or(m.id, "nobody"),
		MemberEpoch: m.epoch, InstanceID: instanceOf(slot), RebalanceTimeoutMillis: -1}
	if !isFull {
		return req
	}
	req.RebalanceTimeoutMillis, req.ServerAssignor = timeoutMillis, new("range")
	req.SubscribedTopicNames = s.topics(m.topics)
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for short, numbers := range byTopic(m.owned) {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: s.ids[short], Partitions: numbers})
	}
	return req
}

func (s *consumerSide) send(req *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	resp := s.call(req).(*kmsg.ConsumerGroupHeartbeatResponse)
	s.awaitAssignment()
	return resp
}

// awaitAssignment waits for Tapedeck. Kafka can stay in that state until the next heartbeat.
func (s *consumerSide) awaitAssignment() {
	await("the group is assigned", func() bool { return s.isKafka || s.describe().State != "Assigning" })
}

func (s *consumerSide) heartbeat(slot int, isFull bool) string {
	m := &s.slots[slot]
	resp := s.send(s.heartbeatOf(slot, isFull))
	if resp.ErrorCode != 0 {
		return codeName(resp.ErrorCode)
	}
	m.epoch = resp.MemberEpoch
	if resp.Assignment != nil {
		m.granted = nil
		for _, t := range resp.Assignment.Topics {
			m.granted = append(m.granted, s.partitionNames(t.TopicID, t.Partitions)...)
		}
		slices.Sort(m.granted)
		m.owned = slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.owned, m.granted))))
	}
	return fmt.Sprint(m.epoch, m.granted, resp.Assignment != nil, s.summary())
}

func (s *consumerSide) join(slot int) string {
	m := &s.slots[slot]
	m.joins++
	if m.id == "" && len(m.topics) == 0 { // only Tapedeck would raise the epoch; see the manual's row "Member epochs"
		m.topics = []string{"a"}
	}
	*m = consumerSlot{id: cmp.Or(m.id, fmt.Sprint("m", slot, "-", m.joins)), joins: m.joins, topics: m.topics}
	return s.settle(slot)
}

// settle sends a heartbeat that may need a new assignment, and a second one that gets it.
func (s *consumerSide) settle(slot int) string {
	if first := s.heartbeat(slot, true); s.slots[slot].epoch == 0 {
		s.slots[slot].id = ""
		return first
	}
	return s.heartbeat(slot, true)
}

func (s *consumerSide) leave(slot int, epoch int32) string {
	req := s.heartbeatOf(slot, false)
	req.MemberEpoch = epoch
	resp := s.send(req)
	if resp.ErrorCode == 0 {
		s.slots[slot].id = ""
	}
	return fmt.Sprint(codeName(resp.ErrorCode), resp.MemberEpoch, s.groupType())
}

// joinClassic joins and syncs like a cooperative consumer. As a leader, it takes all of its topic.
func (s *consumerSide) joinClassic() string {
	m := &s.slots[classicSlot]
	m.owned = m.granted
	metadata := kmsg.ConsumerMemberMetadata{Version: 1, Topics: s.topics(m.topics)}
	for short, numbers := range byTopic(m.owned) {
		metadata.OwnedPartitions = append(metadata.OwnedPartitions,
			kmsg.ConsumerMemberMetadataOwnedPartition{Topic: s.topic(short), Partitions: numbers})
	}
	joined := s.call(&kmsg.JoinGroupRequest{Version: 5, Group: s.group, MemberID: m.id, ProtocolType: "consumer",
		InstanceID: instanceOf(classicSlot), SessionTimeoutMillis: timeoutMillis, RebalanceTimeoutMillis: timeoutMillis,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "sticky", Metadata: metadata.AppendTo(nil)}},
	}).(*kmsg.JoinGroupResponse)
	if joined.ErrorCode != 0 {
		return codeName(joined.ErrorCode)
	}
	s.awaitAssignment()
	m.id, m.epoch = joined.MemberID, joined.Generation
	sync := &kmsg.SyncGroupRequest{Version: 3, Group: s.group, MemberID: m.id, Generation: m.epoch}
	if joined.LeaderID == m.id {
		all := kmsg.ConsumerMemberAssignment{
			Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: s.topic("a"), Partitions: []int32{0, 1, 2, 3, 4}}}}
		sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.id, MemberAssignment: all.AppendTo(nil)}}
	}
	synced := s.call(sync).(*kmsg.SyncGroupResponse)
	var assignment kmsg.ConsumerMemberAssignment
	err := assignment.ReadFrom(synced.MemberAssignment)
	m.granted = nil
	for _, t := range assignment.Topics {
		m.granted = append(m.granted, s.partitionNames(s.ids[strings.TrimPrefix(t.Topic, s.group)], t.Partitions)...)
	}
	slices.Sort(m.granted)
	return fmt.Sprint(m.epoch, *joined.Protocol, joined.LeaderID == m.id, codeName(synced.ErrorCode), err, m.granted)
}

func (s *consumerSide) heartbeatClassic() string {
	m := &s.slots[classicSlot]
	req := &kmsg.HeartbeatRequest{Version: 3, Group: s.group, MemberID: m.id, Generation: m.epoch,
		InstanceID: instanceOf(classicSlot)}
	return codeName(s.call(req).(*kmsg.HeartbeatResponse).ErrorCode)
}

func (s *consumerSide) commit(slot int, partition int32, epochChange int32) string {
	m := &s.slots[slot]
	req := kafkatest.Commit(s.group, s.topic("a"), partition, 1)
	req.Version, req.MemberID, req.Generation = 9, m.id, m.epoch+epochChange
	return codeName(s.call(req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

func (s *consumerSide) fetchOffsets(slot int, epochChange int32) string {
	m := &s.slots[slot]
	req := &kmsg.OffsetFetchRequest{Version: 9,
		Groups: []kmsg.OffsetFetchRequestGroup{{Group: s.group, MemberID: &m.id, MemberEpoch: m.epoch + epochChange}}}
	return codeName(s.call(req).(*kmsg.OffsetFetchResponse).Groups[0].ErrorCode)
}

// replaceClassic joins with the classic member's instance ID, as the delayed request of a killed process would.
func (s *consumerSide) replaceClassic() string {
	req := kafkatest.ConsumerJoin(s.group, "late", s.topic("a"))
	req.InstanceID = instanceOf(classicSlot)
	joined := codeName(s.send(req).ErrorCode)
	return joined + " " + s.heartbeatClassic()
}

func (s *consumerSide) describe() kmsg.ConsumerGroupDescribeResponseGroup {
	resp := s.call(&kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{s.group}})
	return resp.(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
}

// groupType returns the group's type as each of three requests shows it.
func (s *consumerSide) groupType() string {
	listed := "unlisted"
	for _, g := range s.call(&kmsg.ListGroupsRequest{Version: 5}).(*kmsg.ListGroupsResponse).Groups {
		if g.Group == s.group {
			listed = g.GroupType + " " + g.ProtocolType
		}
	}
	return fmt.Sprint(" ", listed, " ", s.describe().ErrorCode, " ", describeGroup(s.client, s.group).State)
}

func (s *consumerSide) summary() string {
	g := s.describe()
	names := func(a kmsg.Assignment) (names []string) {
		for _, t := range a.TopicPartitions {
			names = append(names, s.partitionNames(t.TopicID, t.Partitions)...)
		}
		return slices.Sorted(slices.Values(names))
	}
	members := map[string]string{}
	for _, m := range g.Members {
		name := m.MemberID
		if m.InstanceID != nil {
			name = *m.InstanceID
		}
		members[name] = fmt.Sprint(m.MemberType, m.MemberEpoch, slices.Sorted(slices.Values(m.SubscribedTopics)),
			show(m.SubscribedTopicRegex), m.ClientHost, names(m.Assignment), names(m.TargetAssignment))
	}
	return fmt.Sprint(" ", g.State, g.Epoch, g.AssignmentEpoch, g.AssignorName, members)
}

// invalidHeartbeats each spoil a join.
var invalidHeartbeats = map[string]func(*kmsg.ConsumerGroupHeartbeatRequest){
	"no group":            func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.Group = "" },
	"no member ID":        func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberID = "" },
	"empty instance":      func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.InstanceID = new("") },
	"empty rack":          func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.RackID = new("") },
	"no timeout":          func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.RebalanceTimeoutMillis = -1 },
	"no partitions":       func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.Topics = nil },
	"no subscription":     func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicNames = nil },
	"unknown assignor":    func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.ServerAssignor = new("other") },
	"empty assignor":      func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.ServerAssignor = new("") },
	"invalid expression":  func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicRegex = new("(") },
	"epoch -3":            func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberEpoch = -3 },
	"dynamic with -2":     func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberEpoch = -2 },
	"unknown member":      func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberEpoch = 1 },
	"unreleased instance": func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.InstanceID = instanceOf(2) },
}

func (s *consumerSide) invalid(name string) string {
	req := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: s.group, MemberID: "invalid",
		RebalanceTimeoutMillis: timeoutMillis, SubscribedTopicNames: []string{},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	invalidHeartbeats[name](req)
	return codeName(s.send(req).ErrorCode)
}

// consumerSequence runs the same steps on both sides.
type consumerSequence struct {
	t            *testing.T
	rng          *rand.Rand
	theirs, ours *consumerSide
	history      []string
}

func (q *consumerSequence) both(name string, step func(*consumerSide) string) {
	theirs, ours := step(q.theirs), step(q.ours)
	q.history = append(q.history, name+": "+theirs)
	if theirs != ours {
		q.t.Fatalf("%s\nbut Tapedeck has: %s", strings.Join(q.history, "\n"), ours)
	}
}

func (q *consumerSequence) hasConsumers() bool {
	isConsumer := func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool { return m.MemberType == 1 }
	return slices.ContainsFunc(q.theirs.describe().Members, isConsumer)
}

func (q *consumerSequence) run() {
	if q.rng.IntN(2) == 0 {
		q.both("classic group", (*consumerSide).joinClassic)
	}
	q.both("join 0", func(s *consumerSide) string { return s.join(0) })
	for step := 0; step < consumerSteps && q.hasConsumers(); step++ {
		if slot := q.rng.IntN(consumerSlots); slot == classicSlot {
			q.stepClassic()
		} else {
			q.stepConsumer(slot)
		}
	}
	if q.theirs.slots[classicSlot].id != "" {
		q.both("replace the classic member", (*consumerSide).replaceClassic)
	}
}

func (q *consumerSequence) stepClassic() {
	switch n := q.rng.IntN(3); {
	case q.theirs.slots[classicSlot].id == "":
		q.both("classic member", func(s *consumerSide) string { s.joinClassic(); return s.joinClassic() })
	case n == 0:
		q.both("classic join", (*consumerSide).joinClassic)
	case n == 1:
		q.both("classic heartbeat", (*consumerSide).heartbeatClassic)
	default:
		q.commit(classicSlot)
	}
}

func (q *consumerSequence) commit(slot int) {
	partition, change := q.rng.Int32N(5), q.rng.Int32N(4)-2
	if q.theirs.slots[slot].epoch+change > 0 {
		q.both(fmt.Sprint("commit ", slot, " a", partition, " ", change),
			func(s *consumerSide) string { return s.commit(slot, partition, change) })
		q.both(fmt.Sprint("fetch offsets ", slot, " ", change),
			func(s *consumerSide) string { return s.fetchOffsets(slot, change) })
	}
}

func (q *consumerSequence) stepConsumer(slot int) {
	do := func(name string, step func(*consumerSide) string) { q.both(fmt.Sprint(name, " ", slot), step) }
	full := func(s *consumerSide) string { return s.heartbeat(slot, true) }
	revoke := func(s *consumerSide) string {
		s.slots[slot].owned = s.slots[slot].granted
		return full(s)
	}
	switch n := q.rng.IntN(16); {
	// Only Tapedeck lets a static member join again; see the manual's row "Repeated joins".
	case q.theirs.slots[slot].id == "" || n == 0 && instanceOf(slot) == nil:
		do("join", func(s *consumerSide) string { return s.join(slot) })
	case n < 4:
		do("heartbeat", func(s *consumerSide) string { return s.heartbeat(slot, false) })
	case n < 8:
		do("revoke", revoke)
	case n == 8:
		do("lose a response", func(s *consumerSide) string { s.send(s.heartbeatOf(slot, true)); return full(s) })
	case n == 9:
		do("future epoch", func(s *consumerSide) string {
			req := s.heartbeatOf(slot, true)
			req.MemberEpoch += 5
			return codeName(s.send(req).ErrorCode)
		})
	case n == 10:
		topics := [][]string{{"a"}, {"a", "b"}, {"b", "missing"}, {}}[q.rng.IntN(4)]
		for range 3 { // see the manual's row "Revocations"
			do("revoke", revoke)
		}
		do(fmt.Sprint("subscribe ", topics),
			func(s *consumerSide) string { s.slots[slot].topics = topics; return s.settle(slot) })
	case n == 11:
		epoch := -1 - q.rng.Int32N(2)
		do(fmt.Sprint("leave ", epoch), func(s *consumerSide) string { return s.leave(slot, epoch) })
		q.assignInKafka()
	case n == 12:
		names := slices.Sorted(maps.Keys(invalidHeartbeats))
		if name := names[q.rng.IntN(len(names))]; name != "unreleased instance" || q.theirs.slots[2].id != "" {
			do(name, func(s *consumerSide) string { return s.invalid(name) })
		}
	default:
		q.commit(slot)
	}
}

// assignInKafka sends the heartbeat that Kafka needs to compute an assignment after a departure.
func (q *consumerSequence) assignInKafka() {
	for slot := range classicSlot {
		if q.theirs.slots[slot].id != "" {
			q.both(fmt.Sprint("heartbeat ", slot), func(s *consumerSide) string { return s.heartbeat(slot, false) })
			return
		}
	}
	if q.hasConsumers() { // only a static one that is away
		q.both("join 0", func(s *consumerSide) string { return s.join(0) })
	}
}

func newConsumerSide(address, group string, version int16, isKafka bool) *consumerSide {
	s := &consumerSide{client: &client{address: address}, isKafka: isKafka, group: group, version: version,
		ids: map[string][16]byte{}}
	for short, partitions := range map[string]int32{"a": 5, "b": 2} {
		create := createTopic(s.topic(short), partitions)
		create.Version = 7
		s.ids[short] = s.call(create).(*kmsg.CreateTopicsResponse).Topics[0].TopicID
	}
	if isKafka {
		s.awaitMetadata()
	}
	for i := range s.slots {
		s.slots[i].topics = []string{"a"}
	}
	return s
}

func (s *consumerSide) cleanUp() {
	s.call(&kmsg.DeleteTopicsRequest{Version: 3, TimeoutMillis: timeoutMillis, TopicNames: s.topics([]string{"a", "b"})})
	s.close()
}

// compareConsumers runs sequences of the consumer protocol, each from a seed of its own.
func (p *pair) compareConsumers(t *testing.T, count int, firstSeed uint64) {
	run := rand.Uint32()
	for i := range uint64(count) {
		seed := firstSeed + i
		t.Run(fmt.Sprint("consumers ", seed), func(t *testing.T) {
			group, version := fmt.Sprintf("c%08x-%d-", run, i), int16(seed%2)
			q := &consumerSequence{t: t, rng: rand.New(rand.NewPCG(seed, 0)),
				theirs: newConsumerSide(p.kafka, group, version, true), ours: newConsumerSide(p.tapedeck, group, version, false)}
			defer q.theirs.cleanUp()
			defer q.ours.cleanUp()
			q.run()
			t.Logf("%d steps, the last being %.80s", len(q.history), q.history[len(q.history)-1])
		})
	}
}
