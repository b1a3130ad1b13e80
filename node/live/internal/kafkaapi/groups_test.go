package kafkaapi_test

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	calls "github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

// offsets formats a group's offsets in t as offset/code.
func (c conn) offsets(group string, partitions ...int32) (out string) {
	resp := call[*kmsg.OffsetFetchResponse](c, &kmsg.OffsetFetchRequest{Version: 5, Group: group,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: partitions}}})
	for _, p := range resp.Topics[0].Partitions {
		out += fmt.Sprintf("%d/%d ", p.Offset, p.ErrorCode)
	}
	return out
}

func TestGroupFromJoinToLag(t *testing.T) {
	c := start(t, 3)
	const name = "My group/é"
	c.produce(kafkatest.Produce("t", 1, kafkatest.Plain("a", "b", "c")), 0, 0)
	equal(t, "offsets", c.offsets(name, 1), "-1/0 ")
	join := kafkatest.Join(name)
	first := call[*kmsg.JoinGroupResponse](c.conn, join)
	equal(t, "first join", kafka.Code(first.ErrorCode), kafka.MemberIDRequired)
	join.MemberID = first.MemberID
	joined := call[*kmsg.JoinGroupResponse](c.dial("n2"), join)
	equal(t, "leader", joined.LeaderID, join.MemberID)
	assignment := (&kmsg.ConsumerMemberAssignment{
		Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{0, 1, 99}}}}).AppendTo(nil)
	synced := call[*kmsg.SyncGroupResponse](c.conn, &kmsg.SyncGroupRequest{Group: name, MemberID: join.MemberID,
		Generation:      joined.Generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: join.MemberID, MemberAssignment: assignment}}})
	equal(t, "assignment", string(synced.MemberAssignment), string(assignment))

	commit := kafkatest.Commit(name, "t", 1, 1)
	commit.MemberID, commit.Generation = join.MemberID, joined.Generation
	commit.Topics[0].Partitions = append(commit.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: 7},
		kmsg.OffsetCommitRequestTopicPartition{Partition: 2, Metadata: new(strings.Repeat("x", 5000))})
	for i, p := range call[*kmsg.OffsetCommitResponse](c.conn, commit).Topics[0].Partitions {
		equal(t, "commit", kafka.Code(p.ErrorCode), []kafka.Code{0, kafka.UnknownTopicOrPartition,
			kafka.OffsetMetadataTooLarge}[i])
	}
	equal(t, "offsets", c.dial("n3").offsets(name, 1, 2), "1/0 -1/0 ")

	got := must(c.native.GetGroup(t.Context(), name))
	equal(t, "partitions", len(got.GetPartitions()), 2)
	equal(t, "owner", got.GetPartitions()[0].GetMember(), join.MemberID)
	equal(t, "lag", must(c.native.ListGroups(t.Context(), &tapedeckv1.ListGroupsRequest{})).GetGroups()[0].GetLag(), 2)
	listed := 0
	for node := range c.addresses {
		listed += len(call[*kmsg.ListGroupsResponse](c.dial(node), &kmsg.ListGroupsRequest{}).Groups)
	}
	equal(t, "listed by all brokers together", listed, 1)
	reset := &tapedeckv1.SetGroupOffsetsRequest{Group: name, Topic: "t", Offsets: []*tapedeckv1.SeekOffset{{}}}
	if err := c.native.SetGroupOffsets(t.Context(), reset); err == nil || !strings.Contains(err.Error(), "stop them") {
		t.Errorf("reset of a group with members: %v", err)
	}
	if err := c.native.DeleteGroup(t.Context(), name); err == nil || !strings.Contains(err.Error(), "stop them first") {
		t.Errorf("deleting a group with a member: %v", err)
	}

	must(c.native.DeleteTopic(t.Context(), &tapedeckv1.DeleteTopicRequest{Topic: "t"}))
	must(c.native.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "t", Partitions: 3}))
	equal(t, "offsets in a new topic of the same name", c.dial("n2").offsets(name, 1), "-1/0 ")
}

func TestConsumerProtocolFromJoinToLag(t *testing.T) {
	c := start(t, 1)
	c.produce(kafkatest.Produce("t", 1, kafkatest.Plain("a", "b", "c")), 0, 0)
	c.commitZero("g", "t", 2)
	describe := &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{"g"}}
	asClassic := call[*kmsg.ConsumerGroupDescribeResponse](c.conn, describe).Groups[0]
	equal(t, "a classic group", kafka.Code(asClassic.ErrorCode), kafka.GroupIDNotFound)
	heartbeat := kafkatest.ConsumerJoin("g", "m", "t")
	eventually(t, "the member has its partitions", func() bool {
		resp := call[*kmsg.ConsumerGroupHeartbeatResponse](c.conn, heartbeat)
		heartbeat.MemberEpoch = resp.MemberEpoch
		return resp.Assignment != nil && len(resp.Assignment.Topics) > 0
	})
	commit := kafkatest.Commit("g", "t", 1, 1)
	commit.Version, commit.MemberID, commit.Generation = 9, "m", heartbeat.MemberEpoch
	equal(t, "commit", call[*kmsg.OffsetCommitResponse](c.conn, commit).Topics[0].Partitions[0].ErrorCode, 0)
	fetchAs := func(member *string, epoch int32) kafka.Code {
		req := &kmsg.OffsetFetchRequest{Version: 9,
			Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberID: member, MemberEpoch: epoch}}}
		return kafka.Code(call[*kmsg.OffsetFetchResponse](c.conn, req).Groups[0].ErrorCode)
	}
	equal(t, "offsets for an admin client", fetchAs(nil, -1), kafka.None)
	equal(t, "for the member", fetchAs(new("m"), heartbeat.MemberEpoch), kafka.None)
	equal(t, "for an earlier epoch", fetchAs(new("m"), heartbeat.MemberEpoch-1), kafka.StaleMemberEpoch)
	equal(t, "for another member", fetchAs(new("other"), heartbeat.MemberEpoch), kafka.UnknownMemberID)

	got := must(c.native.GetGroup(t.Context(), "g"))
	g := got.GetGroup()
	equal(t, "the group", fmt.Sprint(g.GetState(), " ", g.GetProtocol(), " ", g.GetLag()), "Stable uniform 2")
	equal(t, "owner", got.GetPartitions()[2].GetMember(), "m")
	member := call[*kmsg.ConsumerGroupDescribeResponse](c.conn, describe).Groups[0].Members[0]
	equal(t, "assignment", fmt.Sprint(member.Assignment.TopicPartitions[0].Partitions), "[0 1 2]")
	described := call[*kmsg.DescribeGroupsResponse](c.conn, &kmsg.DescribeGroupsRequest{Groups: []string{"g"}})
	equal(t, "the classic description", described.Groups[0].State, "Dead")
	listed := call[*kmsg.ListGroupsResponse](c.conn, &kmsg.ListGroupsRequest{Version: 5})
	equal(t, "type", listed.Groups[0].GroupType, "consumer")
}

// commitZero commits offset 0 in the first partitions of a topic.
func (c conn) commitZero(group, topic string, partitions int32) {
	req := kafkatest.Commit(group, topic, 0, 0)
	for p := int32(1); p < partitions; p++ {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p})
	}
	eventually(c.t, "the offsets are committed", func() bool {
		return call[*kmsg.OffsetCommitResponse](c, req).Topics[0].Partitions[0].ErrorCode == 0
	})
}

func TestListingGroupsAsksEachPartitionOnce(t *testing.T) {
	var asked atomic.Int64
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Intercept = func(req calls.Client, handle func() (calls.ClientResult, *model.Error),
		) (calls.ClientResult, *model.Error) {
			result, err := handle()
			if d, ok := result.(*calls.GroupDescription); ok && req.(*calls.GetGroup).Lag {
				asked.Add(int64(len(d.Partitions)))
			} else if located, ok := req.(*calls.LocatePartitions); ok && !located.Poll {
				asked.Add(int64(len(located.Positions)))
			}
			return result, err
		}
	})
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	c.produce(kafkatest.Produce("t", 2, kafkatest.Plain("b", "c")), 0, 0)
	for i := range int32(6) {
		c.commitZero(fmt.Sprint(i), "t", i%3+1)
	}
	asked.Store(0)
	lags := ""
	for _, g := range must(c.native.ListGroups(t.Context(), &tapedeckv1.ListGroupsRequest{})).GetGroups() {
		lags += fmt.Sprint(g.GetLag())
	}
	equal(t, "lags", lags, "113113")
	// Each of three ends, and for the diagnosis the first message of the two partitions with a lag, and the ends of
	// the two in which some groups have no offset.
	equal(t, "positions asked", asked.Load(), 3+2+2)
}

// A group whose consumers have just stopped must keep its metrics, or its alert cannot fire.
func TestMetricsPreferRecentGroups(t *testing.T) {
	c := start(t, 1)
	must(c.native.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "u", Partitions: 6, Replicas: 1}))
	for i := range 210 {
		c.commitZero(fmt.Sprintf("g%03d", i), "u", 6)
	}
	for i := range 12 {
		c.commitZero(fmt.Sprint("recent", i), "t", 1)
	}
	metrics := ""
	eventually(t, "200 groups and their first 1,000 partitions are reported", func() bool {
		metrics = must(c.native.Metrics(t.Context(), c.Addresses()[0]))
		return strings.Count(metrics, "tapedeck_consumer_group_lag{") >= 996
	})
	equal(t, "recent groups", strings.Count(metrics, `tapedeck_consumer_group_lag{group="recent`), 12)
	equal(t, "groups", strings.Count(metrics, "tapedeck_consumer_group_members{"), 200)
	equal(t, "partitions", strings.Count(metrics, "tapedeck_consumer_group_offset{"), 996)
	omitted := regexp.MustCompile(`(?m)^tapedeck_consumer_groups_stopped_omitted\S* (.*)`).FindStringSubmatch(metrics)
	equal(t, "omitted groups", omitted[1], "46")
}

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) contains(s string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Contains(b.text.String(), s)
}

func TestBrokersThatShareAnAddress(t *testing.T) {
	var log logBuffer
	c := start(t, 3, func(cfg *live.Config) {
		cfg.Kafka.Advertise, cfg.Log = "127.0.0.1:9092", slog.New(slog.NewTextHandler(&log, nil))
	})
	for i := range 12 {
		c.commitZero(fmt.Sprint(i), "t", 1)
	}
	equal(t, "groups at the address", len(call[*kmsg.ListGroupsResponse](c.conn, &kmsg.ListGroupsRequest{}).Groups), 12)
	if !t.Failed() {
		eventually(t, "a node warns", func() bool { return log.contains("another node advertises the same Kafka address") })
	}
}

func TestStaticMemberRestartsWhileTheCoordinatorChanges(t *testing.T) {
	var forget atomic.Bool
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Intercept = func(req calls.Client, handle handler) (calls.ClientResult, *model.Error) {
			if join, ok := req.(*calls.JoinGroup); ok && join.Member == "" && forget.Swap(false) {
				return &calls.GroupJoined{Member: "from-the-previous-coordinator", Pending: true}, nil
			}
			return handle()
		}
	})
	c.commitZero("g", "t", 1)
	join := func(member string) *kmsg.JoinGroupResponse {
		req := kafkatest.Join("g")
		req.InstanceID, req.MemberID = new("a"), member
		return call[*kmsg.JoinGroupResponse](c.conn, req)
	}
	before := join("")
	equal(t, "first join", kafka.Code(before.ErrorCode), kafka.None)
	forget.Store(true)
	equal(t, "restart", kafka.Code(join("").ErrorCode), kafka.CoordinatorNotAvailable)
	equal(t, "retry", kafka.Code(join("").ErrorCode), kafka.None)
	equal(t, "replaced member", kafka.Code(join(before.MemberID).ErrorCode), kafka.FencedInstanceID)
}

// librdkafka does not repeat an OffsetFetch after an error code, and would never read the partitions.
func TestOffsetFetchWithoutACoordinatorEndsTheConnection(t *testing.T) {
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Intercept = func(req calls.Client, handle handler) (calls.ClientResult, *model.Error) {
			if _, ok := req.(*calls.GetGroup); ok {
				return nil, model.Reasoned(model.Unavailable, model.ReasonNoLeader, 0, "no leader")
			}
			return handle()
		}
	})
	if resp, err := c.Call(&kmsg.OffsetFetchRequest{Version: 5, Group: "g"}); err == nil {
		t.Errorf("got the response %+v", resp)
	}
}
