package kafkaapi

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
)

// keepAliveTimeout bounds how long an unavailable subscription delays a heartbeat.
const keepAliveTimeout = 500 * time.Millisecond

var errEmptyRack = kafka.Errorf(kafka.InvalidRequest, "the rack must not be empty")

func (r *request) shareGroupHeartbeat(req *kmsg.ShareGroupHeartbeatRequest, resp *kmsg.ShareGroupHeartbeatResponse) {
	c := &call.ConsumerHeartbeat{GroupMemberRef: memberRef(req.GroupID, req.MemberID, nil, req.MemberEpoch), Share: true,
		ClientID: r.clientID, Host: r.clientHost(), Rack: orEmpty(req.RackID),
		HasTopics: req.SubscribedTopicNames != nil, Topics: req.SubscribedTopicNames}
	if req.RackID != nil && *req.RackID == "" {
		resp.ErrorCode, resp.ErrorMessage = r.failHeartbeat(c, errEmptyRack)
		return
	}
	if refusal := r.checkShareTopics(c); refusal != nil {
		if c.Generation != call.JoinEpoch {
			r.removeShareMember(c)
		}
		resp.ErrorCode, resp.ErrorMessage = r.fail(refusal)
		return
	}
	assigned, interval, err := r.sendHeartbeat(c)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = r.failHeartbeat(c, heartbeatError(err))
		return
	}
	resp.MemberID, resp.MemberEpoch = &c.Member, assigned.Epoch
	if c.Leaves() {
		return
	}
	topics := r.encodeAssignment(assigned.Partitions).Topics
	if refusal := r.visitTopics(c, topics); refusal != nil {
		r.removeShareMember(c)
		resp.MemberID, resp.MemberEpoch = nil, 0
		resp.ErrorCode, resp.ErrorMessage = r.fail(refusal)
		return
	}
	resp.HeartbeatIntervalMillis = int32(interval.Milliseconds())
	resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
	for _, t := range topics {
		resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
			kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.TopicID, Partitions: t.Partitions})
	}
}

// removeShareMember ends the membership of a refused member.
func (r *request) removeShareMember(c *call.ConsumerHeartbeat) {
	leave := *c
	leave.Generation, leave.HasTopics, leave.Topics = call.LeaveEpoch, false, nil
	_, _, _ = r.sendHeartbeat(&leave) // otherwise its session ends
}

// visitTopics tells the subscriptions that a member is alive. If the heartbeat names the topics, it binds them instead,
// and returns why the member can never consume one. A fetch would find that too, but only the message of a heartbeat's
// error reaches the user. The fetch deals with any other failure.
func (r *request) visitTopics(c *call.ConsumerHeartbeat, assigned []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic,
) *kafka.Error {
	timeout := keepAliveTimeout
	if c.HasTopics {
		timeout = shareCallTimeout
	}
	ctx, cancel := context.WithTimeout(r.checkedAs(kmsg.ShareFetch).ctx, timeout)
	defer cancel()
	topics := r.resolveTopics(len(assigned), true, func(i int) (string, uuid) { return "", assigned[i].TopicID })
	refusals := make([]*kafka.Error, len(topics))
	parallel(len(topics), func(i int) {
		if !c.HasTopics {
			r.keepAlive(ctx, c, topics[i])
			return
		}
		if _, err := r.bind(ctx, c.Group, topics[i], 0); err != nil && isUnusable(err) {
			refusals[i] = &kafka.Error{Code: kafka.InvalidRequest, Message: err.Message}
		}
	})
	return cmp.Or(refusals...)
}

func (r *request) keepAlive(ctx context.Context, c *call.ConsumerHeartbeat, topic topicRef) {
	find := &call.BindShareGroup{GroupRef: c.GroupRef, Topic: topic.name, TopicID: topic.id}
	if binding, err := submit[*call.ShareBinding](ctx, r, find, 0); err == nil {
		_, _ = submit[call.ClientResult](ctx, r, sharegroup.KeepAlive(binding.Subscription.Ref(), c.Member), 0)
	}
}

// isUnusable reports whether a failed binding needs an operator.
func isUnusable(err *model.Error) bool {
	return (err.Code == model.FailedPrecondition && err.Reason == "") || err.Field == "dead_letter_topic"
}

// bind returns the group's subscription on a topic. Only its first use is a change for the audit log.
func (r *request) bind(ctx context.Context, group string, topic topicRef, waitsSince model.Wall,
) (*call.ShareBinding, *model.Error) {
	c := call.BindShareGroup{GroupRef: call.GroupRef{Group: group}, Topic: topic.name, TopicID: topic.id,
		WaitsSince: waitsSince}
	binding, err := submit[*call.ShareBinding](ctx, r, new(c), 0)
	if err != nil && err.Reason == call.ReasonUnbound {
		c.Create, c.Now = true, access.WallNow()
		binding, err = submit[*call.ShareBinding](ctx, r, &c, 0)
	}
	if err != nil && r.isOfShareConsumer() {
		r.noteTopicError(group, topic.name, err)
	}
	return binding, err
}

func (r *request) shareGroupDescribe(req *kmsg.ShareGroupDescribeRequest, resp *kmsg.ShareGroupDescribeResponse) {
	names := distinct(req.GroupIDs)
	resp.Groups = make([]kmsg.ShareGroupDescribeResponseGroup, len(names))
	authorized := r.authorizer()
	parallel(len(names), func(i int) {
		out := &resp.Groups[i]
		out.Default()
		out.GroupID = names[i]
		g, err := r.getGroup(&call.GetGroup{GroupRef: call.GroupRef{Group: names[i]}, Members: true}, call.GroupShare)
		if err != nil {
			out.ErrorCode, out.ErrorMessage = r.fail(groupError(err))
			return
		}
		out.GroupState, out.Assignor = g.State.String(), g.Protocol
		out.GroupEpoch, out.AssignmentEpoch = g.Generation, g.AssignmentEpoch
		for at, m := range g.Members {
			out.Members = append(out.Members, r.describeShareMember(m, g.Consumers[at]))
		}
		if req.IncludeAuthorizedOperations {
			out.AuthorizedOperations = authorized(kmsg.ACLResourceTypeGroup, names[i])
		}
	})
}

func (r *request) describeShareMember(m call.GroupMember, c call.ConsumerDetails,
) kmsg.ShareGroupDescribeResponseGroupMember {
	out := kmsg.ShareGroupDescribeResponseGroupMember{MemberID: m.ID, RackID: nullable(c.Rack), MemberEpoch: c.Epoch,
		ClientID: m.ClientID, ClientHost: "/" + m.Host, SubscribedTopicNames: c.Topics}
	for _, t := range r.describeAssignment(c.Assigned).TopicPartitions {
		out.Assignment.TopicPartitions = append(out.Assignment.TopicPartitions,
			kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{
				TopicID: t.TopicID, Topic: t.Topic, Partitions: t.Partitions})
	}
	return out
}
