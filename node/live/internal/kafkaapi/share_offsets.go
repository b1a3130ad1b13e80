package kafkaapi

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// A share group's start offsets are the cursors of its subscriptions.

// shareGroup returns a share group with its subscriptions, or nil if the name is not in use.
func (r *request) shareGroup(name string) (*call.GroupDescription, *kafka.Error) {
	g, err := submit[*call.GroupDescription](r.ctx, r, &call.GetGroup{GroupRef: call.GroupRef{Group: name}}, 0)
	switch {
	case err != nil && err.Code == model.NotFound:
		return nil, nil
	case err != nil:
		return nil, groupError(err)
	case g.Type != call.GroupShare:
		return nil, kafka.Errorf(kafka.GroupIDNotFound, "group %q is not a share group", name)
	}
	return g, nil
}

// idleShareGroup is shareGroup for a request that needs a permission on the group, and a group without members.
func (r *request) idleShareGroup(name string, p auth.Permission) (*call.GroupDescription, *kafka.Error) {
	if err := model.ValidateGroupName("group", name); err != nil {
		return nil, groupError(err)
	}
	check := &call.CheckAccess{Permission: p, Group: name, Action: r.header.key.Name()}
	if _, err := submit[*auth.Policy](r.ctx, r, check, 0); err != nil {
		return nil, groupError(err)
	}
	g, err := r.shareGroup(name)
	if g != nil && g.State != call.GroupEmpty {
		return nil, kafka.Errorf(kafka.NonEmptyGroup, "share group %q has members; stop them first", name)
	}
	return g, err
}

// subscriptionOn returns the zero value if a group, which may be nil, has no subscription on a topic.
func subscriptionOn(g *call.GroupDescription, topic string) call.ShareSubscription {
	if g == nil {
		return call.ShareSubscription{}
	}
	if i := slices.IndexFunc(g.Subscriptions, func(s call.ShareSubscription) bool { return s.Topic == topic }); i >= 0 {
		return g.Subscriptions[i]
	}
	return call.ShareSubscription{}
}

func (r *request) describeShareGroupOffsets(req *kmsg.DescribeShareGroupOffsetsRequest,
	resp *kmsg.DescribeShareGroupOffsetsResponse,
) {
	isListed := map[string]bool{}
	for _, named := range req.Groups {
		if isListed[named.GroupID] {
			continue
		}
		isListed[named.GroupID] = true
		out := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: named.GroupID}
		g, err := r.shareGroup(named.GroupID)
		// As in Kafka, a group of another type has no such offsets.
		if err != nil && err.Code != kafka.GroupIDNotFound {
			out.ErrorCode, out.ErrorMessage = r.fail(err)
		} else {
			out.Topics = r.describeShareTopics(g, named.Topics)
		}
		resp.Groups = append(resp.Groups, out)
	}
}

// describeShareTopics describes all of a group's topics if the request has no list.
func (r *request) describeShareTopics(g *call.GroupDescription, named []kmsg.DescribeShareGroupOffsetsRequestGroupTopic,
) []kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
	wantsAll := named == nil
	partitions := map[string][]int32{}
	var names []string
	for _, t := range named {
		names = append(names, t.Topic)
		partitions[t.Topic] = append(partitions[t.Topic], t.Partitions...)
	}
	if wantsAll && g != nil {
		for _, s := range g.Subscriptions {
			names = append(names, s.Topic)
		}
	}
	names = distinct(names)
	topics := make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic, len(names))
	parallel(len(names), func(i int) {
		topics[i] = r.describeShareTopic(subscriptionOn(g, names[i]).Ref, names[i], partitions[names[i]], wantsAll)
	})
	return topics
}

func (r *request) describeShareTopic(ref, name string, numbers []int32, wantsAll bool,
) kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
	out := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: name}
	topic, err := r.lookup(name)
	if err == nil {
		out.TopicID = r.uuidOf(topic.ID)
	}
	if wantsAll && err == nil {
		for p := range topic.Partitions {
			numbers = append(numbers, int32(p))
		}
	}
	var cursors []call.SubscriptionPartition
	if ref != "" && err == nil {
		var described *call.GetSubscriptionResult
		described, err = submit[*call.GetSubscriptionResult](r.ctx, r, &call.GetSubscription{Subscription: ref}, 0)
		if err == nil {
			cursors = described.Partitions
		}
	}
	for _, number := range numbers {
		p := kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{Partition: number, StartOffset: -1, Lag: -1}
		if err != nil && err.Code != model.NotFound && err.Code != model.InvalidArgument {
			p.ErrorCode, p.ErrorMessage = r.fail(groupError(err))
		}
		if number >= 0 && int(number) < len(cursors) {
			cursor := &cursors[number]
			p.StartOffset, p.LeaderEpoch = int64(cursor.Cursor), kafka.FirstEpoch(topic.ID)
			if cursor.Err == nil {
				p.Lag = int64(cursor.Lag - min(cursor.Lag, cursor.Health.AckedAhead))
			}
		}
		out.Partitions = append(out.Partitions, p)
	}
	return out
}

func (r *request) alterShareGroupOffsets(req *kmsg.AlterShareGroupOffsetsRequest,
	resp *kmsg.AlterShareGroupOffsetsResponse,
) {
	if _, err := r.idleShareGroup(req.GroupID, auth.Consume); err != nil {
		resp.ErrorCode, resp.ErrorMessage = r.fail(err)
		return
	}
	// Each entry is a replicated seek, and those of one topic would race.
	named := map[string]bool{}
	for _, t := range req.Topics {
		if named[t.Topic] {
			resp.ErrorCode, resp.ErrorMessage = r.fail(errRepeatedTopic)
			return
		}
		named[t.Topic] = true
	}
	resp.Topics = make([]kmsg.AlterShareGroupOffsetsResponseTopic, len(req.Topics))
	parallel(len(req.Topics), func(i int) { resp.Topics[i] = r.alterShareTopic(req.GroupID, &req.Topics[i]) })
}

// alterShareTopic moves the cursors of all valid partitions, or of none.
func (r *request) alterShareTopic(group string, t *kmsg.AlterShareGroupOffsetsRequestTopic,
) kmsg.AlterShareGroupOffsetsResponseTopic {
	out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
	binding, err := r.bind(r.ctx, group, topicRef{name: t.Topic}, 0)
	exists := func(number int32) bool { return binding != nil && number >= 0 && uint32(number) < binding.Partitions }
	seek := &call.Seek{To: model.Start{Kind: model.StartOffsets}}
	for _, p := range t.Partitions {
		if exists(p.Partition) {
			seek.Offsets = append(seek.Offsets,
				call.PartitionOffset{Partition: model.Partition(p.Partition), Offset: model.Offset(p.StartOffset)})
		}
	}
	if err == nil {
		out.TopicID, seek.Subscription = r.uuidOf(binding.Subscription.Topic), binding.Subscription.Ref()
	}
	if len(seek.Offsets) > 0 {
		_, err = submit[*call.SeekResult](r.ctx, r, seek, 0)
	}
	for _, p := range t.Partitions {
		failure := shareOffsetsError(err)
		if binding != nil && !exists(p.Partition) {
			failure = kafka.Errorf(kafka.UnknownTopicOrPartition, "topic %q has no partition %d", t.Topic, p.Partition)
		}
		part := kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition}
		part.ErrorCode, part.ErrorMessage = r.fail(failure)
		out.Partitions = append(out.Partitions, part)
	}
	return out
}

// shareOffsetsError converts the failure of a call for one topic. err may be nil.
func shareOffsetsError(err *model.Error) *kafka.Error {
	if err != nil && err.Code == model.InvalidArgument {
		return &kafka.Error{Code: kafka.InvalidRequest, Message: err.Message}
	}
	return adminError(err)
}

func (r *request) deleteShareGroupOffsets(req *kmsg.DeleteShareGroupOffsetsRequest,
	resp *kmsg.DeleteShareGroupOffsetsResponse,
) {
	g, err := r.idleShareGroup(req.GroupID, auth.Manage)
	if g == nil {
		missing := kafka.Errorf(kafka.GroupIDNotFound, "share group %q does not exist", req.GroupID)
		resp.ErrorCode, resp.ErrorMessage = r.fail(cmp.Or(err, missing))
		return
	}
	resp.Topics = make([]kmsg.DeleteShareGroupOffsetsResponseTopic, len(req.Topics))
	parallel(len(req.Topics), func(i int) {
		out := &resp.Topics[i]
		out.Topic = req.Topics[i].Topic
		out.ErrorCode, out.ErrorMessage = r.fail(r.deleteShareTopic(g, out))
	})
}

func (r *request) deleteShareTopic(g *call.GroupDescription, out *kmsg.DeleteShareGroupOffsetsResponseTopic,
) *kafka.Error {
	topic, err := r.lookup(out.Topic)
	if err != nil {
		return shareOffsetsError(err)
	}
	switch s := subscriptionOn(g, out.Topic); {
	case s.Ref == "":
		return kafka.Errorf(kafka.UnknownTopicOrPartition, "the share group has no offsets for topic %q", out.Topic)
	case !s.Automatic:
		return kafka.Errorf(kafka.PolicyViolation, "the group has not created subscription %s; reset its offsets, or "+
			"use tapedeck subscription delete", s.Ref)
	}
	out.TopicID = r.uuidOf(topic.ID)
	return shareOffsetsError(r.change(&call.UnbindShareGroup{Group: g.Name, Topic: out.Topic}))
}
