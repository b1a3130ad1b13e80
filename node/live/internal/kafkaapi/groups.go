package kafkaapi

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func groupError(err *model.Error) *kafka.Error {
	if err == nil {
		return nil
	}
	return &kafka.Error{Code: kafka.GroupCode(err), Message: err.Message}
}

func (r *request) describeGroups(req *kmsg.DescribeGroupsRequest, resp *kmsg.DescribeGroupsResponse) {
	names := distinct(req.Groups)
	resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(names))
	authorized := r.authorizer()
	parallel(len(names), func(i int) {
		out := &resp.Groups[i]
		out.Default()
		out.Group = names[i]
		c := &call.GetGroup{GroupRef: call.GroupRef{Group: names[i]}, Members: true}
		switch g, err := r.getGroup(c, call.GroupClassic); {
		case err == nil:
			out.State, out.ProtocolType = g.State.String(), g.ProtocolType
			for _, m := range g.Members {
				member := kmsg.DescribeGroupsResponseGroupMember{MemberID: m.ID, InstanceID: nullable(m.Instance),
					ClientID: m.ClientID, ClientHost: "/" + m.Host}
				if g.State == call.GroupStable { // as in Kafka
					out.Protocol, member.ProtocolMetadata, member.MemberAssignment = g.Protocol, m.Metadata, m.Assignment
				}
				out.Members = append(out.Members, member)
			}
		case err.Code == model.NotFound:
			out.State = "Dead"
			if req.Version >= 6 {
				out.ErrorCode, out.ErrorMessage = r.fail(groupError(err))
			}
		default:
			out.ErrorCode, out.ErrorMessage = r.fail(groupError(err))
		}
		if req.IncludeAuthorizedOperations && out.ErrorCode == 0 {
			out.AuthorizedOperations = authorized(kmsg.ACLResourceTypeGroup, names[i])
		}
	})
}

// getGroup reports a group of another type as missing, which makes admin clients try that type's request.
func (r *request) getGroup(c *call.GetGroup, wanted call.GroupType) (*call.GroupDescription, *model.Error) {
	g, err := submit[*call.GroupDescription](r.ctx, r, c, 0)
	if err == nil && g.Type != wanted {
		return nil, model.Errorf(model.NotFound, "group %q is not a %s group", c.Group, wanted)
	}
	return g, err
}

// listGroups returns the groups for which findCoordinator names this node, because clients ask every broker.
// It includes those of brokers with the same address, which a client may never reach.
func (r *request) listGroups(req *kmsg.ListGroupsRequest, resp *kmsg.ListGroupsResponse) {
	list, err := submit[*call.GroupList](r.ctx, r, &call.ListGroups{}, 0)
	if resp.ErrorCode = r.groupCode(err); err != nil {
		return
	}
	routing, b := r.routing(&call.GetRouting{})
	if b == nil {
		resp.ErrorCode = r.code(kafka.CoordinatorNotAvailable)
		return
	}
	matches := func(filter []string, value string) bool {
		isValue := func(s string) bool { return strings.EqualFold(strings.TrimSpace(s), value) }
		return len(filter) == 0 || slices.ContainsFunc(filter, isValue)
	}
	for _, g := range list.Groups {
		if b.coordinator(g.Name).Address == b.ByNode[routing.Self].Address &&
			matches(req.StatesFilter, g.State.String()) && matches(req.TypesFilter, g.Type.String()) {
			resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: g.Name, ProtocolType: g.ProtocolType,
				GroupState: g.State.String(), GroupType: g.Type.String()})
		}
	}
}

func (r *request) deleteGroups(req *kmsg.DeleteGroupsRequest, resp *kmsg.DeleteGroupsResponse) {
	names := distinct(req.Groups)
	resp.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(names))
	parallel(len(names), func(i int) {
		_, err := submit[*call.Done](r.ctx, r, &call.DeleteGroup{GroupRef: call.GroupRef{Group: names[i]}}, 0)
		out := &resp.Groups[i]
		out.Group = names[i]
		out.ErrorCode, out.ErrorMessage = r.fail(groupError(err))
	})
}
