package client

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/session"
)

// ListGroups returns a page of the Kafka consumer groups, with their lag.
func (c *Client) ListGroups(ctx context.Context, r *tapedeckv1.ListGroupsRequest,
) (*tapedeckv1.ListGroupsResponse, error) {
	return query(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.ListGroupsResponse, error) {
			return n.groups.ListGroups(ctx, r)
		})
}

// GetGroup returns a Kafka consumer group's members, offsets and lag.
func (c *Client) GetGroup(ctx context.Context, group string) (*tapedeckv1.GetGroupResponse, error) {
	return query(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.GetGroupResponse, error) {
		return n.groups.GetGroup(ctx, &tapedeckv1.GetGroupRequest{Group: group})
	})
}

// DeleteGroup deletes a Kafka consumer group that has no members, with its offsets.
func (c *Client) DeleteGroup(ctx context.Context, group string) error {
	_, err := do(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.DeleteGroupResponse, error) {
		return n.groups.DeleteGroup(ctx, &tapedeckv1.DeleteGroupRequest{Group: group})
	})
	return err
}

// SetGroupOffsets commits offsets for a Kafka consumer group that has no members. It creates a missing group.
// With Clear, it deletes the offsets of a topic that no member reads.
func (c *Client) SetGroupOffsets(ctx context.Context, r *tapedeckv1.SetGroupOffsetsRequest) error {
	_, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.SetGroupOffsetsResponse, error) {
			return n.groupOffsets.SetGroupOffsets(ctx, r)
		})
	return err
}
