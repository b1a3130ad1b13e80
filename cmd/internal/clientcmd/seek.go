package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// timeOfDay matches a PARTITION:OFFSET target that may have been meant as a time.
var timeOfDay = regexp.MustCompile(`^([01]\d|2[0-3]|[1-9]):[0-5]\d$`)

// slashedDate matches a TOPIC/PARTITION/OFFSET target that may have been meant as a date.
var slashedDate = regexp.MustCompile(`^\d{1,4}/\d\d?/\d{1,4}$`)

func (c *subscriptionSeekCmd) targetIsTime() bool {
	topic, _, _ := strings.Cut(c.Ref, "/")
	return namesTime(topic, c.Target)
}

// namesTime reports whether a target is a time. In a topic named 2026, 2026/12/30 is a position.
func namesTime(topic, target string) bool {
	if at, err := parsePosition(target); err == nil && at.topic == topic {
		return false
	}
	_, isTime := cli.ParseTime(target, time.Now())
	return isTime
}

// parseTime parses a time and prints how it was interpreted.
func parseTime(std *cli.Stdio, text string) (*timestamppb.Timestamp, bool) {
	now := time.Now()
	at, ok := cli.ParseTime(text, now)
	if ok {
		std.Notef("time: %s", cli.FormatTime(at))
	}
	if warning := cli.ZoneWarning(text, now, os.Getenv("TZ")); warning != "" {
		std.Notef("warning: %s", warning)
	}
	return timestamppb.New(at), ok
}

// seek moves the cursors, unless this is a dry run, and prints the effect.
func (c *subscriptionSeekCmd) seek(
	ctx context.Context, cl *client.Client, std *cli.Stdio,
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
	topic := cmp.Or(before.GetDeletedTopic(), before.GetTopic())
	if c.DryRun {
		resp, err := previewSeek(ctx, cl, topic, req)
		if err == nil {
			noteSeek(std, "dry run: the seek would skip %s and replay %d%s", before.GetPartitions(), resp.GetCursors())
		}
		return resp, err
	}
	if maySkip := req.GetEarliest() == nil; maySkip && !c.Yes {
		target, err := previewSeek(ctx, cl, topic, req)
		if err != nil {
			return nil, err
		}
		if err := c.guardUnread(ctx, std, req, before.GetPartitions(), target.GetCursors()); err != nil {
			return nil, err
		}
	}
	resp, err := cl.Seek(ctx, req)
	if err == nil {
		noteSeek(std, "skipped %s and replayed %d%s", before.GetPartitions(), resp.GetCursors())
	}
	return resp, err
}

// guardUnread changes a request so that it skips only messages that the user has agreed to skip. target is its preview.
func (c *subscriptionSeekCmd) guardUnread(ctx context.Context, std *cli.Stdio, req *tapedeckv1.SeekRequest,
	before []*tapedeckv1.SubscriptionPartition, target []*tapedeckv1.SeekCursor) error {
	var unread uint64
	previewed := &tapedeckv1.SeekOffsets{}
	for _, x := range target {
		var p *tapedeckv1.SubscriptionPartition // nil if the partition was added meanwhile
		if int(x.GetPartition()) < len(before) {
			p = before[x.GetPartition()]
		}
		from, to := max(p.GetCursor(), p.GetLogStart()), max(x.GetCursor(), p.GetLogStart())
		unread += countMessages(p.GetGaps(), from, to)
		if c.onlyBack {
			to = min(to, from)
		}
		previewed.Offsets = append(previewed.Offsets, &tapedeckv1.SeekOffset{Partition: x.GetPartition(), Offset: to})
	}
	// These targets would also skip the messages that have arrived since the preview.
	followsEnd := req.GetLatest() != nil || req.GetTime() != nil || req.GetEventTime() != nil
	if followsEnd || (c.onlyBack && unread > 0) {
		req.Partitions = nil
		req.Target = &tapedeckv1.SeekRequest_Offsets{Offsets: previewed}
	}
	switch {
	case unread == 0:
		return nil
	case c.onlyBack:
		std.Notef("also reading %s before the target; tapedeck subscription seek can skip messages",
			cli.Count(unread, "unread message"))
		return nil
	}
	return confirmSkip(ctx, std, unread, c.Ref)
}

// noteSeek prints each cursor's move, and then the number of retained messages that they pass.
func noteSeek(std *cli.Stdio, summary string, before []*tapedeckv1.SubscriptionPartition,
	after []*tapedeckv1.SeekCursor) {
	var skipped, replayed, deleted uint64
	var caveat string
	for _, x := range after {
		old := "unknown"
		var p *tapedeckv1.SubscriptionPartition
		if int(x.GetPartition()) < len(before) {
			p = before[x.GetPartition()]
			old = fmt.Sprint(p.GetCursor())
		}
		if p == nil || offsetsUnknown(p) {
			caveat = "; the counts may include deleted messages, because a partition was unavailable"
		}
		std.Notef("partition %d: cursor %s", x.GetPartition(), transition(old, fmt.Sprint(x.GetCursor())))
		from, to := max(p.GetCursor(), p.GetLogStart()), max(x.GetCursor(), p.GetLogStart())
		skipped += countMessages(p.GetGaps(), from, to)
		replayed += countMessages(p.GetGaps(), to, from)
		deleted += countMessages(p.GetGaps(), x.GetCursor(), to)
	}
	if deleted > 0 {
		std.Notef("warning: the target includes %s that the topic no longer has", cli.Count(deleted, "message"))
	}
	std.Notef(summary, cli.Count(skipped, "message"), replayed, caveat)
}

// request builds the seek request for a subscription that has the given partitions.
func (c *subscriptionSeekCmd) request(std *cli.Stdio, partitions []uint32) (*tapedeckv1.SeekRequest, error) {
	req := &tapedeckv1.SeekRequest{Subscription: c.Ref, Partitions: c.Partitions}
	var at *timestamppb.Timestamp
	isTime := c.targetIsTime()
	if isTime {
		at, _ = parseTime(std, c.Target)
	}
	switch {
	case c.EventTime && !isTime:
		return nil, errors.New("--event-time needs a time as the seek target")
	case c.EventTime:
		req.Target = &tapedeckv1.SeekRequest_EventTime{EventTime: at}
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
			std.Notef("%s means PARTITION:OFFSET, not a time; a time needs a date, as in \"%s %05s\"",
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
		isMistypedDate := slashedDate.MatchString(text) && at.topic != topic
		if err != nil || isMistypedDate {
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

// previewSeek returns the cursors that a seek would set now. It changes nothing.
func previewSeek(
	ctx context.Context, cl *client.Client, topic string, req *tapedeckv1.SeekRequest,
) (*tapedeckv1.SeekResponse, error) {
	t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic, Time: req.GetTime(),
		EventTime: req.GetEventTime()})
	if err != nil {
		return nil, err
	}
	selected, offsets := req.GetPartitions(), map[uint32]uint64{}
	for _, x := range req.GetOffsets().GetOffsets() {
		selected, offsets[x.GetPartition()] = append(selected, x.GetPartition()), x.GetOffset()
	}
	if req.GetSnapshot() != "" {
		if offsets, err = snapshotOffsets(ctx, cl, req.GetSubscription(), req.GetSnapshot()); err != nil {
			return nil, err
		}
	}
	if len(selected) == 0 {
		for _, p := range t.GetPartitions() {
			selected = append(selected, p.GetPartition())
		}
	}
	out := &tapedeckv1.SeekResponse{}
	for i, n := range selected {
		if int(n) >= len(t.GetPartitions()) {
			return nil, fmt.Errorf("topic %q has no partition %d", topic, n)
		} else if slices.Contains(selected[:i], n) {
			return nil, fmt.Errorf("partition %d is listed twice", n)
		}
		cursor, err := previewCursor(req, t.GetPartitions()[n], offsets[n])
		if err != nil {
			return nil, err
		}
		out.Cursors = append(out.Cursors, &tapedeckv1.SeekCursor{Partition: n, Cursor: cursor})
	}
	return out, nil
}

// previewCursor resolves a target in one partition. offset is the request's or the snapshot's.
func previewCursor(req *tapedeckv1.SeekRequest, p *tapedeckv1.PartitionInfo, offset uint64) (uint64, error) {
	byTime := req.GetTime() != nil || req.GetEventTime() != nil
	switch {
	case p.GetError() != nil:
		return 0, fmt.Errorf("partition %d is unavailable: %s", p.GetPartition(), p.GetError().GetMessage())
	case req.GetEarliest() != nil:
		return p.GetLogStart(), nil
	case req.GetLatest() != nil:
		return p.GetHighWatermark(), nil
	case byTime && p.OffsetAtTime == nil:
		return 0, fmt.Errorf("the node did not find the time in partition %d; try again, or upgrade it", p.GetPartition())
	case byTime:
		return p.GetOffsetAtTime(), nil
	case req.GetOffsets() != nil && (offset < p.GetLogStart() || offset > lastPosition(p)):
		return 0, fmt.Errorf("offset %d of partition %d is out of range; %s", offset, p.GetPartition(),
			readableOffsets(p.GetLogStart(), p.GetHighWatermark()))
	}
	return offset, nil
}

func snapshotOffsets(ctx context.Context, cl *client.Client, ref, name string) (map[uint32]uint64, error) {
	all, err := cl.ListSnapshots(ctx, ref)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(all, func(s *tapedeckv1.Snapshot) bool { return s.GetName() == name })
	if i < 0 {
		var names []string
		for _, s := range all {
			names = append(names, s.GetName())
		}
		return nil, fmt.Errorf("subscription %q has no snapshot %q; it has %s", ref, name,
			cmp.Or(strings.Join(names, ", "), "none"))
	}
	offsets := map[uint32]uint64{}
	for _, x := range all[i].GetCursors() {
		offsets[x.GetPartition()] = x.GetCursor()
	}
	return offsets, nil
}
