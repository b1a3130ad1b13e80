package main

import (
	"context"
	"fmt"
	"slices"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// previewSeek returns the cursors that a seek would set now. It changes nothing.
func previewSeek(
	ctx context.Context, cl *client.Client, topic string, req *tapedeckv1.SeekRequest,
) (*tapedeckv1.SeekResponse, error) {
	t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic, Time: req.GetTime()})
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
	switch {
	case p.GetError() != nil:
		return 0, fmt.Errorf("partition %d is unavailable: %s", p.GetPartition(), p.GetError().GetMessage())
	case req.GetEarliest() != nil:
		return p.GetLogStart(), nil
	case req.GetLatest() != nil:
		return p.GetHighWatermark(), nil
	case req.GetTime() != nil && p.OffsetAtTime == nil:
		return 0, fmt.Errorf("the node did not find the time in partition %d; try again, or upgrade it", p.GetPartition())
	case req.GetTime() != nil:
		return p.GetOffsetAtTime(), nil
	case req.GetOffsets() != nil && (offset < p.GetLogStart() || offset > p.GetHighWatermark()):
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
		return nil, fmt.Errorf("subscription %q has no snapshot %q", ref, name)
	}
	offsets := map[uint32]uint64{}
	for _, x := range all[i].GetCursors() {
		offsets[x.GetPartition()] = x.GetCursor()
	}
	return offsets, nil
}
