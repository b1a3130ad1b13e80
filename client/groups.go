package client

import (
	"context"
	"errors"
	"strings"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/session"
)

const groupsFeature = "using consumer groups"

// ListGroups returns a page of the Kafka consumer groups, with their lag.
func (c *Client) ListGroups(ctx context.Context, r *tapedeckv1.ListGroupsRequest,
) (*tapedeckv1.ListGroupsResponse, error) {
	resp, err := query(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.ListGroupsResponse, error) {
			return n.groups.ListGroups(ctx, r)
		})
	return resp, needsVersion3(err, groupsFeature)
}

// GetGroup returns a Kafka consumer group's members, offsets and lag.
func (c *Client) GetGroup(ctx context.Context, group string) (*tapedeckv1.GetGroupResponse, error) {
	resp, err := query(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.GetGroupResponse, error) {
		return n.groups.GetGroup(ctx, &tapedeckv1.GetGroupRequest{Group: group})
	})
	return resp, needsVersion3(err, groupsFeature)
}

// DeleteGroup deletes a Kafka consumer group that has no members, with its offsets.
func (c *Client) DeleteGroup(ctx context.Context, group string) error {
	_, err := do(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.DeleteGroupResponse, error) {
		return n.groups.DeleteGroup(ctx, &tapedeckv1.DeleteGroupRequest{Group: group})
	})
	return needsVersion3(err, groupsFeature)
}

// SetGroupOffsets commits offsets for a Kafka consumer group that has no members. It creates a missing group.
// With Clear, it deletes the offsets of a topic that no member reads.
func (c *Client) SetGroupOffsets(ctx context.Context, r *tapedeckv1.SetGroupOffsetsRequest) error {
	_, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.SetGroupOffsetsResponse, error) {
			return n.groupOffsets.SetGroupOffsets(ctx, r)
		})
	if e, ok := errors.AsType[*Error](err); ok && lacksProcedure(e) {
		e.Code = connect.CodeUnimplemented
		e.Message = "the node's release cannot set a group's offsets; upgrade it, or use Kafka's tools"
	} else if ok && r.GetClear() && strings.Contains(e.Message, "is empty; name at least one partition") {
		// Releases before 0.7.0 do not know the field.
		e.Code = connect.CodeUnimplemented
		e.Message = "the node's release cannot delete a group's offsets; upgrade it, or use Kafka's tools"
	}
	return err
}
