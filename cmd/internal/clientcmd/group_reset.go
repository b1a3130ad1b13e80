package clientcmd

import (
	"context"
	"fmt"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

type groupResetCmd struct {
	Flags
	Group      string   `arg:"" help:"Group name."`
	Topic      string   `arg:"" help:"Topic name."`
	Target     string   `arg:"" help:"earliest, latest, 2026-01-31T12:00:00Z, 6h (ago), offset 17, or 0:17,1:5."`
	Partitions []uint32 `help:"Reset only these partitions." placeholder:"N" env:"-"`
	Create     bool     `help:"Create the group if it does not exist." env:"-"`
	DryRun     bool     `help:"Show the new offsets, and change nothing."`
	Yes        bool     `help:"Skip unread messages without asking." env:"-"`
}

func (c *groupResetCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	topic, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: c.Topic})
	if err != nil {
		return err
	}
	req, err := c.request(ctx, cl, p.std, topic)
	if err != nil {
		return err
	}
	group, err := cl.GetGroup(ctx, c.Group)
	isNew := isNotFound(err)
	if isNew {
		err = c.allowNewGroup(ctx, cl, p.std, err)
	}
	if err != nil {
		return err
	}

	rows, skipped, replayed := describeReset(req, topic, group)
	if needsConsent := skipped > 0 && !isNew && !c.DryRun && !c.Yes; needsConsent {
		if err := confirmSkip(ctx, p.std, skipped, "group "+cell(c.Group)); err != nil {
			return err
		}
	}
	summary := "skipped %s and replayed %d"
	if c.DryRun {
		summary = "dry run: the reset would skip %s and replay %d"
		if n := len(group.GetMembers()); n > 0 {
			p.std.Notef("warning: the group has %s, which must stop before a reset", cli.Count(n, "member"))
		}
	} else if err := cl.SetGroupOffsets(ctx, req); err != nil {
		return err
	}
	err = p.proto(req, func() error { return p.table("PARTITION OLD NEW END", rows) })
	p.std.Notef(summary, cli.Count(skipped, "message"), replayed)
	return err
}

// allowNewGroup requires --create. With a mistyped name, a reset would succeed without moving the real group.
func (c *groupResetCmd) allowNewGroup(ctx context.Context, cl *client.Client, std *cli.Stdio, notFound error) error {
	if c.Create {
		std.Notef("group %s does not exist; a reset creates it", cell(c.Group))
		return nil
	}
	refusal := fmt.Errorf("%w\n  to create the group, add --create", suggestGroup(ctx, cl, c.Group, notFound))
	if c.DryRun { // it changes nothing, so it succeeds
		std.Notef("warning: %v", refusal)
		return nil
	}
	return refusal
}

// request resolves the target as a subscription's seek would. As in Kafka, a time refers to the records' timestamps.
func (c *groupResetCmd) request(ctx context.Context, cl *client.Client, std *cli.Stdio,
	topic *tapedeckv1.GetTopicResponse) (*tapedeckv1.SetGroupOffsetsRequest, error) {
	var partitions []uint32
	for _, x := range topic.GetPartitions() {
		partitions = append(partitions, x.GetPartition())
	}
	target := subscriptionSeekCmd{Ref: c.Topic, Target: c.Target, Partitions: c.Partitions}
	target.EventTime = target.targetIsTime()
	seek, err := target.request(std, partitions)
	if err != nil {
		return nil, err
	}
	resolved, err := previewSeek(ctx, cl, c.Topic, seek)
	if err != nil {
		return nil, err
	}
	req := &tapedeckv1.SetGroupOffsetsRequest{Group: c.Group, Topic: c.Topic}
	for _, x := range resolved.GetCursors() {
		req.Offsets = append(req.Offsets, &tapedeckv1.SeekOffset{Partition: x.GetPartition(), Offset: x.GetCursor()})
	}
	return req, nil
}

// describeReset returns a row for each partition, and counts the retained messages that the offsets pass. A partition
// without a committed offset counts from its start.
func describeReset(req *tapedeckv1.SetGroupOffsetsRequest, topic *tapedeckv1.GetTopicResponse,
	group *tapedeckv1.GetGroupResponse) (rows [][]any, skipped, replayed uint64) {
	committed := map[uint32]*tapedeckv1.GroupPartition{}
	for _, x := range group.GetPartitions() {
		if x.GetTopic() == req.GetTopic() && x.CommittedOffset != nil {
			committed[x.GetPartition()] = x
		}
	}
	logs := map[uint32]*tapedeckv1.PartitionInfo{}
	for _, x := range topic.GetPartitions() {
		logs[x.GetPartition()] = x
	}
	for _, x := range req.GetOffsets() {
		log, to := logs[x.GetPartition()], x.GetOffset()
		end := log.GetHighWatermark()
		if hasGrown := to > lastPosition(log); hasGrown {
			end = to
		}
		from, old := log.GetLogStart(), "-"
		if before := committed[x.GetPartition()]; before != nil {
			from = min(max(from, uint64(before.GetCommittedOffset())), end)
			old = orDash(before.CommittedOffset)
		}
		skipped += countMessages(log.GetGaps(), from, to)
		replayed += countMessages(log.GetGaps(), to, from)
		rows = append(rows, []any{fmt.Sprintf("%s/%d", req.GetTopic(), x.GetPartition()), old, to, end})
	}
	return rows, skipped, replayed
}
