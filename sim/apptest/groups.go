package apptest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// consumerProtocol is the protocol type of groups that read topics. Kafka Connect, for one, has another.
const consumerProtocol = "consumer"

// AwaitCommitted waits until a Kafka consumer group has committed all messages of a topic, or a share group has
// acknowledged them. The group need not exist yet.
func (c *Cluster) AwaitCommitted(group, topic string) {
	c.t.Helper()
	action := fmt.Sprintf("wait for group %s on %s", group, topic)
	c.await(action, func() error { return c.checkCommitted(c.ctx, group, topic) })
}

func (c *Cluster) checkCommitted(ctx context.Context, group, topic string) error {
	topic, err := nativeTopic(topic)
	if err != nil {
		return err
	}
	lag, err := c.groupLag(ctx, group, topic)
	if err == nil && lag > 0 {
		err = fmt.Errorf("uncommitted messages: %d", lag)
	}
	return err
}

// groupLag counts the messages after a group's offsets. Unlike the lag that the nodes report, it includes
// the partitions for which the group has committed nothing.
func (c *Cluster) groupLag(ctx context.Context, group, topic string) (lag uint64, err error) {
	// The offsets come first. A service that writes to its own input has then written all that they imply.
	description, groupErr := c.admin.GetGroup(ctx, group)
	info, err := c.admin.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
	if err != nil {
		return 0, err
	}
	if groupErr != nil {
		// Not wrapped, because await gives up on NOT_FOUND, and the group's first member may still be joining.
		return 0, fmt.Errorf("read the group: %s", groupErr.Error())
	}
	if description.GetGroup().GetProtocolType() == shareProtocol {
		return c.shareGroupLag(ctx, group, topic)
	}
	committed := map[uint32]uint64{}
	for _, p := range description.GetPartitions() {
		if p.GetTopic() == topic {
			committed[p.GetPartition()] = uint64(max(p.GetCommittedOffset(), 0))
		}
	}
	for _, p := range info.GetPartitions() {
		if p.GetError() != nil {
			return 0, fmt.Errorf("partition %d: %s", p.GetPartition(), p.GetError().GetMessage())
		}
		next := max(committed[p.GetPartition()], p.GetLogStart())
		lag += p.GetHighWatermark() - min(next, p.GetHighWatermark())
	}
	return lag, nil
}

// groupMember identifies the members of a consumer group that run on one host.
type groupMember struct{ group, host string }

// groupSubscription is what a member has asked for when it last joined.
type groupSubscription struct {
	topics    []string
	pattern   *regexp.Regexp // for further topics, or nil
	assignors []string       // nil in the consumer protocol
}

func (s groupSubscription) includes(topic string) bool {
	return slices.Contains(s.topics, topic) || s.pattern != nil && s.pattern.MatchString(topic)
}

// observeJoin remembers a member's subscription. It requires r.mu.
func (r *recorder) observeJoin(host string, join *call.JoinGroup) {
	if join.ProtocolType != consumerProtocol || host == rebalanceHost {
		return
	}
	var subscription groupSubscription
	for _, protocol := range join.Protocols {
		var metadata kmsg.ConsumerMemberMetadata
		_ = metadata.ReadFrom(protocol.Data) // the topics come first, so an error in a later field does not matter
		subscription.topics = metadata.Topics
		subscription.assignors = append(subscription.assignors, protocol.Name)
	}
	r.groupMembers[groupMember{join.Group, host}] = subscription
}

// observeHeartbeat is observeJoin for the consumer protocol. It requires r.mu.
func (r *recorder) observeHeartbeat(host string, heartbeat *call.ConsumerHeartbeat) {
	if heartbeat.Share || heartbeat.Leaves() || !heartbeat.HasTopics && !heartbeat.HasPattern {
		return
	}
	member := groupMember{heartbeat.Group, host}
	subscription := r.groupMembers[member]
	if heartbeat.HasTopics {
		subscription.topics = heartbeat.Topics
	}
	if heartbeat.HasPattern {
		// The coordinator refuses an invalid one. An empty one matches no topic.
		subscription.pattern, _ = regexp.Compile("^(?:" + heartbeat.Pattern + ")$")
	}
	r.groupMembers[member] = subscription
}

// groupOf returns the consumer group on whose behalf a host sends a request, or "". A fetch does not name its
// group, so that is known only if the host reads the topic in exactly one. It requires r.mu.
func (r *recorder) groupOf(host string, request call.Client) string {
	switch q := request.(type) {
	case *call.CommitOffsets:
		return q.Group
	case *call.Fetch:
		var groups []string
		for member, subscription := range r.groupMembers {
			if member.host == host && subscription.includes(q.Topic) {
				groups = append(groups, member.group)
			}
		}
		if len(groups) == 1 {
			return groups[0]
		}
	}
	return ""
}

// groupsInUse returns a member's subscription for each consumer group that the test's clients have joined.
func (r *recorder) groupsInUse() map[string]groupSubscription {
	r.mu.Lock()
	defer r.mu.Unlock()
	groups := map[string]groupSubscription{}
	byHost := func(a, b groupMember) int { return cmp.Compare(a.host, b.host) }
	for _, member := range slices.SortedFunc(maps.Keys(r.groupMembers), byHost) {
		// A member that joins a mixed group must share an assignor with its classic members.
		if subscription := r.groupMembers[member]; subscription.assignors != nil || groups[member.group].assignors == nil {
			groups[member.group] = subscription
		}
	}
	return groups
}

// commitOps describes a commit as one ack per partition, for the stories and the timeline. The checker does not
// get them, because a group may commit any offset. For other requests, commitOps returns nil.
func commitOps(request call.Client, result call.ClientResult, err *model.Error) (ops []checker.Op) {
	commit, ok := request.(*call.CommitOffsets)
	if !ok || commit.Delete {
		return nil
	}
	for i, o := range commit.Offsets {
		next := model.Offset(max(o.Offset, 0))
		op := checker.Op{Ack: &checker.Ack{Subscription: o.Topic + "/" + groupLabel(commit.Group),
			Partition: o.Partition, Next: next, Cursor: next}}
		failure := err
		if committed, ok := result.(*call.OffsetsCommitted); ok && err == nil {
			failure = committed.Errs[i]
		}
		op.Outcome, op.Reason = checker.OutcomeOf(failure)
		ops = append(ops, op)
	}
	return ops
}

// groupLabel names a consumer group. No subscription has such a name.
func groupLabel(group string) string { return "group " + group }
