package main

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/input"
)

// timeOfDay matches a PARTITION:OFFSET target that may have been meant as a time.
var timeOfDay = regexp.MustCompile(`^([01]\d|2[0-3]|[1-9]):[0-5]\d$`)

// parseTime parses a time and prints how it was interpreted.
func parseTime(std *stdio, text string) (*timestamppb.Timestamp, bool) {
	at, ok := input.ParseTime(text, time.Now())
	if ok {
		std.notef("time: %s", input.FormatTime(at))
	}
	return timestamppb.New(at), ok
}

// seek moves the cursors, unless this is a dry run, and prints the effect.
func (c *subscriptionSeekCmd) seek(
	ctx context.Context, cl *client.Client, std *stdio,
) (*tapedeckv1.SeekResponse, error) {
	before, err := cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: c.Ref})
	if err != nil {
		return nil, err
	}
	var partitions []uint32
	for _, x := range before.GetPartitions() {
		partitions = append(partitions, x.GetPartition())
	}
	req, err := c.request(std, partitions)
	if err != nil {
		return nil, err
	}
	var resp *tapedeckv1.SeekResponse
	summary := "skipped %s and replayed %d%s"
	if c.DryRun {
		summary = "dry run: the seek would skip %s and replay %d%s"
		resp, err = previewSeek(ctx, cl, cmp.Or(before.GetDeletedTopic(), before.GetTopic()), req)
	} else {
		resp, err = cl.Seek(ctx, req)
	}
	if err == nil {
		noteSeek(std, summary, before.GetPartitions(), resp.GetCursors())
	}
	return resp, err
}

// noteSeek prints each cursor's move, and then the number of retained messages that they pass.
func noteSeek(std *stdio, summary string, before []*tapedeckv1.SubscriptionPartition, after []*tapedeckv1.SeekCursor) {
	var skipped, replayed uint64
	var caveat string
	for _, x := range after {
		old := "unknown"
		var p *tapedeckv1.SubscriptionPartition
		if int(x.GetPartition()) < len(before) {
			p = before[x.GetPartition()]
			old = fmt.Sprint(p.GetCursor())
		}
		if p == nil || p.GetError() != nil && p.GetHighWatermark() == 0 {
			caveat = "; the counts may include deleted messages, because a partition was unavailable"
		}
		std.notef("partition %d: cursor %s", x.GetPartition(), transition(old, fmt.Sprint(x.GetCursor())))
		from, to := max(p.GetCursor(), p.GetLogStart()), max(x.GetCursor(), p.GetLogStart())
		skipped, replayed = skipped+to-min(from, to), replayed+from-min(from, to)
	}
	std.notef(summary, count(skipped, "message"), replayed, caveat)
}

// request builds the seek request for a subscription that has the given partitions.
func (c *subscriptionSeekCmd) request(std *stdio, partitions []uint32) (*tapedeckv1.SeekRequest, error) {
	req := &tapedeckv1.SeekRequest{Subscription: c.Ref, Partitions: c.Partitions}
	switch at, isTime := parseTime(std, c.Target); {
	case c.Snapshot != "":
		req.Target = &tapedeckv1.SeekRequest_Snapshot{Snapshot: c.Snapshot}
	case c.Target == "earliest":
		req.Target = &tapedeckv1.SeekRequest_Earliest{Earliest: &emptypb.Empty{}}
	case c.Target == "latest":
		req.Target = &tapedeckv1.SeekRequest_Latest{Latest: &emptypb.Empty{}}
	case isTime:
		req.Target = &tapedeckv1.SeekRequest_Time{Time: at}
	default:
		if timeOfDay.MatchString(c.Target) {
			std.notef("%s means PARTITION:OFFSET, not a time; a time needs a date, as in \"%s %05s\"",
				c.Target, time.Now().Format(time.DateOnly), c.Target)
		}
		offsets, err := c.offsets(partitions)
		if err != nil {
			return nil, err
		}
		req.Partitions = nil
		req.Target = &tapedeckv1.SeekRequest_Offsets{Offsets: &tapedeckv1.SeekOffsets{Offsets: offsets}}
	}
	return req, nil
}

// offsets parses the target as offsets. A single number applies to every selected partition.
func (c *subscriptionSeekCmd) offsets(partitions []uint32) ([]*tapedeckv1.SeekOffset, error) {
	if len(c.Partitions) > 0 {
		partitions = c.Partitions
	}
	var offsets []*tapedeckv1.SeekOffset
	if common, err := strconv.ParseUint(c.Target, 10, 64); err == nil {
		for _, n := range partitions {
			offsets = append(offsets, &tapedeckv1.SeekOffset{Partition: n, Offset: common})
		}
		return offsets, nil
	}
	topic, _, _ := strings.Cut(c.Ref, "/")
	for text := range strings.SplitSeq(c.Target, ",") {
		at, err := parsePosition(text)
		if err != nil {
			return nil, fmt.Errorf("invalid seek target %q; use earliest, latest, a time (%s), a duration before now "+
				"(10m), an offset (0) or offsets by partition (0:17,1:5)", c.Target, time.Now().Format(time.RFC3339))
		}
		if err := at.checkTopic(topic); err != nil {
			return nil, err
		}
		if len(c.Partitions) > 0 && !slices.Contains(partitions, at.partition) {
			return nil, fmt.Errorf("the target names partition %d, which --partitions excludes", at.partition)
		}
		offsets = append(offsets, &tapedeckv1.SeekOffset{Partition: at.partition, Offset: at.offset})
	}
	return offsets, nil
}
