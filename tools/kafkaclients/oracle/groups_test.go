//go:build integration

package oracle

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A join or sync can block until other members act. The functions here let them, so that no timer decides the
// outcome. Between two steps, no group is preparing a rebalance.

// member is a consumer that has joined a group at some time. It has its own connections.
type member struct {
	link
	join       kmsg.JoinGroupRequest // its latest that succeeded, with its ID
	generation int32
	isLeader   bool
}

func (s *sequence) groupNames() []string { return []string{s.prefix + "g", s.prefix + "h"} }

func describeGroup(c *client, group string) kmsg.DescribeGroupsResponseGroup {
	resp := c.call(&kmsg.DescribeGroupsRequest{Version: 4, Groups: []string{group}})
	return resp.(*kmsg.DescribeGroupsResponse).Groups[0]
}

func isPreparing(c *client, group string) bool {
	return describeGroup(c, group).State == "PreparingRebalance"
}

// current returns the members that Kafka has in a group.
func (s *sequence) current(group string) (members []*member) {
	described := describeGroup(s.toKafka, group).Members
	for _, m := range s.members {
		isListed := func(d kmsg.DescribeGroupsResponseGroupMember) bool { return d.MemberID == m.join.MemberID }
		if m.join.Group == group && slices.ContainsFunc(described, isListed) {
			members = append(members, m)
		}
	}
	return members
}

func (s *sequence) join(req *kmsg.JoinGroupRequest) {
	m := &member{link: s.newLink(), join: *req}
	isSame := func(other *member) bool { return other.join.Group == req.Group && other.join.MemberID == req.MemberID }
	known := slices.IndexFunc(s.members, isSame)
	if known >= 0 {
		m = s.members[known]
	}
	others := slices.DeleteFunc(s.current(req.Group), func(other *member) bool {
		isReplaced := req.InstanceID != nil && other.join.InstanceID != nil && *req.InstanceID == *other.join.InstanceID
		return other == m || isReplaced
	})
	s.hasTiedVote = isTied(append(others, &member{join: *req}))
	first := s.begin(m.link, req)
	await("the join ends or starts a rebalance", func() bool {
		inKafka := len(first.theirs) > 0 || isPreparing(s.toKafka, req.Group)
		return inKafka && (len(first.ours) > 0 || isPreparing(s.toTapedeck, req.Group))
	})
	if len(first.theirs) > 0 && len(first.ours) > 0 {
		others = nil
	}
	awaitOthers := s.rejoin(others)
	resp := s.finishJoin(m, first)
	awaitOthers()
	switch {
	case known >= 0:
	case resp != nil && resp.ErrorCode == 0:
		s.members = append(s.members, m)
	default:
		m.close()
	}
	if resp != nil && resp.ErrorCode == kerr.MemberIDRequired.Code && !s.diverged { // Kafka would wait for it
		second := *req
		second.MemberID = resp.MemberID
		s.join(&second)
	}
}

func isTied(members []*member) bool {
	votes := map[string]int{}
	for _, m := range members {
		if len(m.join.Protocols) > 0 {
			votes[m.join.Protocols[0].Name]++
		}
	}
	return votes["range"] == votes["sticky"]
}

func (s *sequence) finishJoin(m *member, p pending) *kmsg.JoinGroupResponse {
	resp, _ := s.finish(p).(*kmsg.JoinGroupResponse)
	if resp != nil && resp.ErrorCode == 0 {
		m.join = *p.req.(*kmsg.JoinGroupRequest)
		m.join.MemberID, m.generation, m.isLeader = resp.MemberID, resp.Generation, resp.LeaderID == resp.MemberID
	}
	return resp
}

func (s *sequence) rejoin(members []*member) (wait func()) {
	joins := make([]pending, len(members))
	for i, m := range members {
		joins[i] = s.begin(m.link, new(m.join))
	}
	return func() {
		for i, m := range members {
			s.finishJoin(m, joins[i])
		}
	}
}

// completeRebalance lets the remaining members join again after one has left.
func (s *sequence) completeRebalance(group string) {
	if s.diverged || !isPreparing(s.toKafka, group) {
		return
	}
	members := s.current(group)
	s.exchange(s.link, &kmsg.HeartbeatRequest{Version: 4, Group: group, MemberID: members[0].join.MemberID,
		Generation: members[0].generation})
	if !s.diverged {
		s.hasLostLeader = !slices.ContainsFunc(members, func(m *member) bool { return m.isLeader })
		s.hasTiedVote = isTied(members)
		s.rejoin(members)()
		s.hasLostLeader = false
	}
}

// sync lets the leader go first if a follower would wait for it.
func (s *sequence) sync(req *kmsg.SyncGroupRequest) {
	l, awaitsLeader := s.link, describeGroup(s.toKafka, req.Group).State == "CompletingRebalance"
	for _, m := range s.current(req.Group) {
		switch {
		case m.join.MemberID == req.MemberID:
			l = m.link
		case m.isLeader && awaitsLeader:
			s.exchange(m.link, &kmsg.SyncGroupRequest{Version: 3, Group: req.Group, MemberID: m.join.MemberID,
				InstanceID: m.join.InstanceID, Generation: m.generation, GroupAssignment: req.GroupAssignment})
		}
	}
	if !s.diverged {
		s.exchange(l, req)
	}
}

// deleteIfUnused removes the group that Kafka creates for a join or commit that it refuses. Kafka would do so itself
// within ten minutes.
func (s *sequence) deleteIfUnused(group string) {
	// Kafka can describe such a group as dead until its next write.
	isOnlyInKafka := len(describeGroup(s.toKafka, group).Members) == 0 &&
		describeGroup(s.toTapedeck, group).State == "Dead"
	offsets, _ := s.toKafka.call(&kmsg.OffsetFetchRequest{Version: 5, Group: group}).(*kmsg.OffsetFetchResponse)
	if isOnlyInKafka && len(offsets.Topics) == 0 {
		s.toKafka.call(&kmsg.DeleteGroupsRequest{Groups: []string{group}})
	}
}
