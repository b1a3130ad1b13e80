package kafkaapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxLeavingMembers is the size of the largest group. Each member that a request names takes a raft entry.
const maxLeavingMembers = 1000

// joinedGeneration is the result of a connection's latest join. A generation has one protocol, so it stays true.
type joinedGeneration struct {
	group, member          string
	generation             int32
	protocolType, protocol string
}

func memberRef(group, member string, instance *string, generation int32) call.GroupMemberRef {
	ref := call.GroupMemberRef{GroupRef: call.GroupRef{Group: group}, Member: member, Generation: generation}
	if instance != nil {
		ref.Instance = *instance
	}
	return ref
}

// nullable returns nil for the empty string.
func nullable(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func (r *request) groupCode(err *model.Error) int16 { return r.code(kafka.GroupCode(err)) }

func (r *request) joinGroup(req *kmsg.JoinGroupRequest, resp *kmsg.JoinGroupResponse) {
	c := call.JoinGroup{GroupMemberRef: memberRef(req.Group, req.MemberID, req.InstanceID, 0), ClientID: r.clientID,
		SessionTimeout: millis(req.SessionTimeoutMillis), RebalanceTimeout: millis(req.RebalanceTimeoutMillis),
		ProtocolType: req.ProtocolType, Host: r.clientHost()}
	if c.RebalanceTimeout <= 0 {
		c.RebalanceTimeout = c.SessionTimeout // version 0 has none
	}
	for _, p := range req.Protocols {
		c.Protocols = append(c.Protocols, call.NamedBytes{Name: p.Name, Data: p.Metadata})
	}
	resp.Generation, resp.MemberID = -1, req.MemberID
	confirmed := req.MemberID != ""
	for {
		joined, err := submit[*call.GroupJoined](r.ctx, r, new(c), call.MaxGroupWait)
		switch {
		case err != nil:
			code := kafka.JoinCode(err, !confirmed)
			r.noteGroupError(req.Group, nil, &kafka.Error{Code: code, Message: err.Message})
			resp.ErrorCode = r.code(code)
		case !joined.Pending:
			describeGeneration(&c, joined, resp)
			r.conn.joined = joinedGeneration{req.Group, joined.Member, joined.Generation, c.ProtocolType, joined.Protocol}
		case c.Member == "" && c.Instance == "" && req.Version >= 4:
			// Not counted as an error: it is the first step of every join.
			resp.ErrorCode, resp.MemberID = int16(kafka.MemberIDRequired), joined.Member
		default:
			confirmed = c.Member != "" // otherwise this response has only allocated the ID
			c.Member = joined.Member
			continue
		}
		return
	}
}

func describeGeneration(c *call.JoinGroup, joined *call.GroupJoined, resp *kmsg.JoinGroupResponse) {
	resp.Generation, resp.MemberID, resp.LeaderID = joined.Generation, joined.Member, joined.Leader
	resp.ProtocolType, resp.Protocol, resp.SkipAssignment = &c.ProtocolType, &joined.Protocol, joined.SkipAssignment
	if joined.SkipAssignment && resp.Version < 9 { // these clients skip the assignment only if another member leads
		resp.LeaderID = c.Instance + "-replaced"
		return
	}
	for _, m := range joined.Members {
		resp.Members = append(resp.Members,
			kmsg.JoinGroupResponseMember{MemberID: m.ID, InstanceID: nullable(m.Instance), ProtocolMetadata: m.Metadata})
	}
}

func (r *request) syncGroup(req *kmsg.SyncGroupRequest, resp *kmsg.SyncGroupResponse) {
	protocolType, protocol := req.ProtocolType, req.Protocol
	// Clients synchronize on the connection on which they have joined. On another one, their word counts.
	joined := r.conn.joined
	if joined.group == req.Group && joined.member == req.MemberID && joined.generation == req.Generation {
		protocolType, protocol = &joined.protocolType, &joined.protocol
	}
	differs := func(sent, actual *string) bool { return sent != nil && *sent != *actual }
	if differs(req.ProtocolType, protocolType) || differs(req.Protocol, protocol) {
		r.noteGroupError(req.Group, nil,
			kafka.Errorf(kafka.InconsistentGroupProtocol, "the member's protocol is not the one of its generation"))
		resp.ErrorCode = r.code(kafka.InconsistentGroupProtocol)
		return
	}
	c := &call.SyncGroup{GroupMemberRef: memberRef(req.Group, req.MemberID, req.InstanceID, req.Generation)}
	for _, a := range req.GroupAssignment {
		c.Assignments = append(c.Assignments, call.NamedBytes{Name: a.MemberID, Data: a.MemberAssignment})
	}
	for {
		synced, err := submit[*call.GroupSynced](r.ctx, r, c, call.MaxGroupWait)
		if resp.ErrorCode = r.groupCode(err); err != nil {
			r.noteGroupError(req.Group, nil, groupError(err))
			return
		}
		if !synced.Pending {
			resp.ProtocolType, resp.Protocol, resp.MemberAssignment = protocolType, protocol, synced.Assignment
			return
		}
	}
}

func (r *request) heartbeat(req *kmsg.HeartbeatRequest, resp *kmsg.HeartbeatResponse) {
	c := &call.GroupHeartbeat{GroupMemberRef: memberRef(req.Group, req.MemberID, req.InstanceID, req.Generation)}
	_, err := submit[*call.Done](r.ctx, r, c, 0)
	r.noteGroupError(req.Group, nil, groupError(err))
	resp.ErrorCode = r.groupCode(err)
}

func (r *request) leaveGroup(req *kmsg.LeaveGroupRequest, resp *kmsg.LeaveGroupResponse) {
	leave := func(member string, instance *string) *model.Error {
		_, err := submit[*call.Done](r.ctx, r, &call.LeaveGroup{GroupMemberRef: memberRef(req.Group, member, instance, 0)}, 0)
		return err
	}
	if req.Version < 3 {
		resp.ErrorCode = r.groupCode(leave(req.MemberID, nil))
	}
	if len(req.Members) > maxLeavingMembers {
		resp.ErrorCode = r.code(kafka.InvalidRequest)
		return
	}
	codes := make([]kafka.Code, len(req.Members))
	parallel(len(codes), func(i int) { // the coordinator can then sync them together
		codes[i] = kafka.GroupCode(leave(req.Members[i].MemberID, req.Members[i].InstanceID))
	})
	for i, m := range req.Members {
		code := codes[i]
		if code != kafka.None && code != kafka.UnknownMemberID && code != kafka.FencedInstanceID {
			resp.ErrorCode, resp.Members = r.code(code), nil
			return
		}
		resp.Members = append(resp.Members,
			kmsg.LeaveGroupResponseMember{MemberID: m.MemberID, InstanceID: m.InstanceID, ErrorCode: r.code(code)})
	}
}
