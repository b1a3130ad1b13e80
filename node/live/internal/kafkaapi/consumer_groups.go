package kafkaapi

import (
	"cmp"
	"crypto/rand"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// earlyHeartbeat is the interval of a member whose partitions are about to change.
	earlyHeartbeat = 500 * time.Millisecond

	defaultAssignor = "uniform"
)

func (r *request) consumerGroupHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest,
	resp *kmsg.ConsumerGroupHeartbeatResponse,
) {
	c, refusal := r.toHeartbeat(req)
	if refusal != nil {
		r.noteGroupError(req.Group, nil, refusal)
		resp.ErrorCode, resp.ErrorMessage = r.fail(refusal)
		return
	}
	assigned, interval, err := r.sendHeartbeat(c)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = r.failHeartbeat(c, heartbeatError(err))
		return
	}
	resp.MemberID, resp.MemberEpoch = &c.Member, assigned.Epoch
	switch {
	case c.Leaves():
		return
	case assigned.ExpectsChange:
		resp.HeartbeatIntervalMillis = int32(min(earlyHeartbeat, interval).Milliseconds())
	default:
		resp.HeartbeatIntervalMillis = int32(interval.Milliseconds())
	}
	if assigned.HasPartitions {
		resp.Assignment = r.encodeAssignment(assigned.Partitions)
	}
}

// sendHeartbeat gives the member the session timeout of its group's configuration, and returns the heartbeat interval.
func (r *request) sendHeartbeat(c *call.ConsumerHeartbeat) (*call.ConsumerAssignment, time.Duration, *model.Error) {
	current, err := r.groupConfig(c.Group, false)
	if err != nil {
		return nil, 0, err
	}
	var interval time.Duration
	interval, c.SessionTimeout = kafka.GroupValues(current.Config.Values).Timing(c.Share)
	assigned, err := submit[*call.ConsumerAssignment](r.ctx, r, c, 0)
	return assigned, interval, err
}

// failHeartbeat is fail for a heartbeat. An error can end only a member that does not leave anyway.
func (r *request) failHeartbeat(c *call.ConsumerHeartbeat, err *kafka.Error) (int16, *string) {
	if !c.Leaves() {
		r.noteGroupError(c.Group, c.Topics, err)
	}
	return r.fail(err)
}

func heartbeatError(err *model.Error) *kafka.Error {
	if err.Code == model.InvalidArgument && err.Field == "group" { // unlike in the classic protocol
		return &kafka.Error{Code: kafka.InvalidRequest, Message: err.Message}
	}
	return groupError(err)
}

func (r *request) toHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) (*call.ConsumerHeartbeat, *kafka.Error) {
	isEmpty := func(s *string) bool { return s != nil && *s == "" }
	switch {
	case isEmpty(req.InstanceID) || isEmpty(req.RackID):
		return nil, kafka.Errorf(kafka.InvalidRequest, "an instance ID or rack must not be empty")
	case isEmpty(req.ServerAssignor):
		return nil, kafka.Errorf(kafka.UnsupportedAssignor, "the assignor must not be empty")
	}
	c := &call.ConsumerHeartbeat{
		GroupMemberRef: memberRef(req.Group, req.MemberID, req.InstanceID, req.MemberEpoch),
		ClientID:       r.clientID, Host: r.clientHost(), Rack: orEmpty(req.RackID), Assignor: orEmpty(req.ServerAssignor),
		RebalanceTimeout: millis(max(0, req.RebalanceTimeoutMillis)),
		HasTopics:        req.SubscribedTopicNames != nil, Topics: req.SubscribedTopicNames,
		HasPattern: req.SubscribedTopicRegex != nil, Pattern: orEmpty(req.SubscribedTopicRegex),
		HasOwned: req.Topics != nil,
	}
	if req.Version == 0 && c.Member == "" && c.Generation == call.JoinEpoch { // later versions bring their own ID
		c.Member = rand.Text()
	}
	for _, t := range req.Topics {
		id := r.topicIDOf(t.TopicID)
		for _, p := range t.Partitions {
			c.Owned = append(c.Owned, call.PartitionID{Topic: id, Partition: model.Partition(p)})
		}
	}
	return c, nil
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func (r *request) clientHost() string {
	host, _, _ := net.SplitHostPort(r.conn.socket.RemoteAddr().String())
	return host
}

func (r *request) encodeAssignment(sorted []call.PartitionID) *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	out := &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
	for i, p := range sorted {
		if i == 0 || sorted[i-1].Topic != p.Topic {
			out.Topics = append(out.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: r.uuidOf(p.Topic)})
		}
		topic := &out.Topics[len(out.Topics)-1]
		topic.Partitions = append(topic.Partitions, int32(p.Partition))
	}
	return out
}

func (r *request) consumerGroupDescribe(req *kmsg.ConsumerGroupDescribeRequest,
	resp *kmsg.ConsumerGroupDescribeResponse,
) {
	names := distinct(req.Groups)
	resp.Groups = make([]kmsg.ConsumerGroupDescribeResponseGroup, len(names))
	authorized := r.authorizer()
	parallel(len(names), func(i int) {
		out := &resp.Groups[i]
		out.Default()
		out.Group = names[i]
		g, err := r.getGroup(&call.GetGroup{GroupRef: call.GroupRef{Group: names[i]}, Members: true}, call.GroupConsumer)
		if err != nil {
			out.ErrorCode, out.ErrorMessage = r.fail(groupError(err))
			return
		}
		out.State, out.AssignorName = g.State.String(), cmp.Or(g.Protocol, defaultAssignor)
		out.Epoch, out.AssignmentEpoch = g.Generation, g.AssignmentEpoch
		for at, m := range g.Members {
			out.Members = append(out.Members, r.describeConsumer(m, g.Consumers[at]))
		}
		if req.IncludeAuthorizedOperations {
			out.AuthorizedOperations = authorized(kmsg.ACLResourceTypeGroup, names[i])
		}
	})
}

func (r *request) describeConsumer(m call.GroupMember, c call.ConsumerDetails,
) kmsg.ConsumerGroupDescribeResponseGroupMember {
	const classicMember, consumerMember = 0, 1
	out := kmsg.ConsumerGroupDescribeResponseGroupMember{MemberID: m.ID, InstanceID: nullable(m.Instance),
		RackID: nullable(c.Rack), MemberEpoch: c.Epoch, ClientID: m.ClientID, ClientHost: "/" + m.Host,
		SubscribedTopics: c.Topics, SubscribedTopicRegex: &c.Pattern, MemberType: consumerMember,
		Assignment: r.describeAssignment(c.Assigned), TargetAssignment: r.describeAssignment(c.Target)}
	if c.Type == call.GroupClassic {
		out.MemberType = classicMember
	}
	return out
}

func (r *request) describeAssignment(topics []call.TopicPartitions) (out kmsg.Assignment) {
	for _, t := range topics {
		topic := kmsg.AssignmentTopicPartition{TopicID: r.uuidOf(t.ID), Topic: t.Name}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, int32(p))
		}
		out.TopicPartitions = append(out.TopicPartitions, topic)
	}
	return out
}
