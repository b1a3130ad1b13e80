package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
)

type groupCommands struct {
	List     groupListCmd   `cmd:"" help:"List the groups with their state, lag and diagnosis."`
	Get      groupGetCmd    `cmd:"" help:"Show a group's members, offsets and lag."`
	Describe groupGetCmd    `cmd:"" help:"Alias for get."`
	Reset    groupResetCmd  `cmd:"" help:"Move the offsets of a group that has no members."`
	Delete   groupDeleteCmd `cmd:"" help:"Delete a group that has no members, with its offsets or own subscriptions."`

	DeleteOffsets groupDeleteOffsetsCmd `cmd:"" help:"Delete a group's offsets for a topic that no member reads."`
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

func listGroups(ctx context.Context, cl *client.Client) (*tapedeckv1.ListGroupsResponse, error) {
	out := &tapedeckv1.ListGroupsResponse{}
	for more := true; more; more = out.GetNextPageToken() != "" {
		page, err := cl.ListGroups(ctx, &tapedeckv1.ListGroupsRequest{PageToken: out.GetNextPageToken()})
		if err != nil {
			return nil, err
		}
		out.Groups, out.NextPageToken = append(out.Groups, page.GetGroups()...), page.GetNextPageToken()
	}
	return out, nil
}

func isNotFound(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == connect.CodeNotFound
}

// suggestGroup adds the nearest name to the error for a group that does not exist.
func suggestGroup(ctx context.Context, cl *client.Client, name string, err error) error {
	if !isNotFound(err) {
		return err
	}
	all, _ := listGroups(ctx, cl) // without the list, the error has no suggestion
	var names []string
	for _, g := range all.GetGroups() {
		names = append(names, g.GetName())
	}
	if near := model.Closest(name, names); near != "" {
		return fmt.Errorf("%w; did you mean %q?", err, near)
	}
	return err
}

func (c *groupListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	out, err := listGroups(ctx, cl)
	if err != nil {
		return err
	}
	err = p.proto(out, func() error {
		var rows [][]any
		for _, g := range out.GetGroups() {
			finding := diagnosisCell(g.GetDiagnosis())
			if refs := g.GetSubscriptions(); len(refs) > 0 {
				finding += " (share group of " + strings.Join(refs, ", ") + ")"
			}
			rows = append(rows, []any{cell(g.GetName()), g.GetState(), g.GetMemberCount(), orDash(g.Lag), finding})
		}
		return p.table("GROUP STATE MEMBERS LAG DIAGNOSIS", rows)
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
		return suggestGroup(ctx, cl, c.Group, err)
	}
	err = p.proto(out, func() error {
		var partitions, members [][]any
		for _, m := range out.GetMembers() {
			members = append(members, []any{cell(m.GetId()), cell(m.GetInstanceId()), cell(m.GetClientId()), cell(m.GetHost()),
				memberDiagnosis(cmp.Or(m.GetDiagnosis(), out.GetGroup().GetDiagnosis()), m.GetId(), m.GetSpare())})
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
		printDiagnosis(p, g.GetDiagnosis())
		if g.GetLosses() != nil {
			p.facts("lost to retention", lossesText(g.GetLosses())+", "+diagnosis.GroupLossScope)
		}
		err := errors.Join(printGroup(p, g, partitions), printRefusals(p, out.GetRefusals()))
		if err != nil || len(members) == 0 {
			return err
		}
		return errors.Join(p.value(nil, ""), p.table("MEMBER INSTANCE CLIENT HOST DIAGNOSIS", members))
	})
	return cmp.Or(err, checkGroupComplete(out))
}

func printGroup(p *printer, g *tapedeckv1.ConsumerGroup, partitions [][]any) error {
	if len(g.GetSubscriptions()) == 0 {
		return errors.Join(p.value(nil, "group %s: %s, generation %d, assignor %s, lag %s\n",
			cell(g.GetName()), g.GetState(), g.GetGeneration(), cell(g.GetProtocol()), orDash(g.Lag)),
			p.table("PARTITION OFFSET END LAG MEMBER", partitions))
	}
	var rows [][]any
	for _, ref := range g.GetSubscriptions() {
		rows = append(rows, []any{ref})
	}
	return errors.Join(p.value(nil, "share group %s: %s, epoch %d\n", cell(g.GetName()), g.GetState(), g.GetGeneration()),
		p.table("SUBSCRIPTION", rows))
}

type groupDeleteCmd struct {
	Flags
	Group string `arg:"" help:"Group name."`
}

func (c *groupDeleteCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	if err := cl.DeleteGroup(ctx, c.Group); err != nil {
		return suggestGroup(ctx, cl, c.Group, err)
	}
	left, _ := cl.GetGroup(ctx, c.Group) // usually it is not found
	for _, ref := range left.GetGroup().GetSubscriptions() {
		p.std.Notef("the group stays listed while %s is declared as its subscription; to end that, run: "+
			"tapedeck subscription update %[1]s --share-group ''", ref)
	}
	return p.value(struct{}{}, "group %s deleted", cell(c.Group))
}

type groupDeleteOffsetsCmd struct {
	Flags
	Group string `arg:"" help:"Group name."`
	Topic string `arg:"" help:"Topic name."`
}

func (c *groupDeleteOffsetsCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	group, err := cl.GetGroup(ctx, c.Group)
	if err != nil {
		return suggestGroup(ctx, cl, c.Group, err)
	}
	count := 0
	for _, x := range group.GetPartitions() {
		if x.GetTopic() == c.Topic && x.CommittedOffset != nil {
			count++
		}
	}
	if count == 0 {
		return fmt.Errorf("group %s has no offsets for topic %s; tapedeck group get shows its topics",
			cell(c.Group), cell(c.Topic))
	}
	err = cl.SetGroupOffsets(ctx, &tapedeckv1.SetGroupOffsetsRequest{Group: c.Group, Topic: c.Topic, Clear: true})
	if err != nil {
		return err
	}
	return p.value(map[string]int{"deleted": count}, "deleted %s of group %s for topic %s", cli.Count(count, "offset"),
		cell(c.Group), c.Topic)
}
