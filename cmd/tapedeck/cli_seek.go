package main

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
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

// seek moves the cursors and prints their old and new values.
func (c *subscriptionSeekCmd) seek(
	ctx context.Context, cl *client.Client, std *stdio,
) (*tapedeckv1.SeekResponse, error) {
	before, err := cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: c.Ref})
	if err != nil {
		return nil, err
	}
	var partitions []uint32
	old := map[uint32]string{}
	for _, x := range before.GetPartitions() {
		partitions = append(partitions, x.GetPartition())
		old[x.GetPartition()] = fmt.Sprint(x.GetCursor())
	}
	req, err := c.request(std, partitions)
	if err != nil {
		return nil, err
	}
	resp, err := cl.Seek(ctx, req)
	for _, x := range resp.GetCursors() {
		std.notef("partition %d: cursor %s", x.GetPartition(),
			transition(cmp.Or(old[x.GetPartition()], "unknown"), fmt.Sprint(x.GetCursor())))
	}
	return resp, err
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
	offsets, common, err := parseOffsets(c.Target)
	if err != nil {
		return nil, err
	}
	if len(c.Partitions) > 0 {
		partitions = c.Partitions
		for _, x := range offsets {
			if !slices.Contains(partitions, x.GetPartition()) {
				return nil, fmt.Errorf("the target names partition %d, which --partitions excludes", x.GetPartition())
			}
		}
	}
	if len(offsets) == 0 {
		for _, n := range partitions {
			offsets = append(offsets, &tapedeckv1.SeekOffset{Partition: n, Offset: common})
		}
	}
	return offsets, nil
}
