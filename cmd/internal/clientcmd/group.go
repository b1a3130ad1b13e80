package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

type groupCommands struct {
	List   groupListCmd   `cmd:"" help:"List the groups with their state and lag."`
	Get    groupGetCmd    `cmd:"" help:"Show a group's members, offsets and lag."`
	Reset  groupResetCmd  `cmd:"" help:"Move the offsets of a group that has no members."`
	Delete groupDeleteCmd `cmd:"" help:"Delete a group that has no members, with its offsets."`
}

// orDash formats a number that may be unknown.
func orDash[T int64 | uint64](n *T) string {
	if n == nil {
		return "-"
	}
	return strconv.FormatInt(int64(*n), 10)
}

// cell formats text that a Kafka client has chosen.
func cell(s string) string { return cmp.Or(readable([]byte(s)), "-") }

type groupListCmd struct{ Flags }

func (c *groupListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	out := &tapedeckv1.ListGroupsResponse{}
	for more := true; more; more = out.GetNextPageToken() != "" {
		page, err := cl.ListGroups(ctx, &tapedeckv1.ListGroupsRequest{PageToken: out.GetNextPageToken()})
		if err != nil {
			return err
		}
		out.Groups, out.NextPageToken = append(out.Groups, page.GetGroups()...), page.GetNextPageToken()
	}
	err := p.proto(out, func() error {
		var rows [][]any
		for _, g := range out.GetGroups() {
			rows = append(rows, []any{cell(g.GetName()), g.GetState(), g.GetMemberCount(), orDash(g.Lag)})
		}
		return p.table("GROUP STATE MEMBERS LAG", rows)
	})
	if err != nil {
		return err
	}
	return checkGroupsComplete(ctx, cl, out.GetGroups())
}

type groupGetCmd struct {
	Flags
	Group string `arg:"" help:"Group name."`
}

func (c *groupGetCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	out, err := cl.GetGroup(ctx, c.Group)
	if err != nil {
		return err
	}
	err = p.proto(out, func() error {
		var partitions, members [][]any
		for _, m := range out.GetMembers() {
			members = append(members, []any{cell(m.GetId()), cell(m.GetInstanceId()), cell(m.GetClientId()), cell(m.GetHost())})
		}
		for _, row := range out.GetPartitions() {
			name := fmt.Sprintf("%s/%d", row.GetTopic(), row.GetPartition())
			partitions = append(partitions,
				[]any{name, orDash(row.CommittedOffset), orDash(row.HighWatermark), orDash(row.Lag), cell(row.GetMember())})
			if row.GetError() != "" {
				p.std.Notef("%s", row.GetError())
			}
		}
		g := out.GetGroup()
		err := errors.Join(p.value(nil, "group %s: %s, generation %d, assignor %s, lag %s\n",
			cell(g.GetName()), g.GetState(), g.GetGeneration(), cell(g.GetProtocol()), orDash(g.Lag)),
			p.table("PARTITION OFFSET END LAG MEMBER", partitions))
		if err != nil || len(members) == 0 {
			return err
		}
		return errors.Join(p.value(nil, ""), p.table("MEMBER INSTANCE CLIENT HOST", members))
	})
	return cmp.Or(err, checkGroupComplete(out))
}

type groupDeleteCmd struct {
	Flags
	Group string `arg:"" help:"Group name."`
}

func (c *groupDeleteCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	if err := cl.DeleteGroup(ctx, c.Group); err != nil {
		return err
	}
	return p.value(struct{}{}, "group %s deleted", cell(c.Group))
}
