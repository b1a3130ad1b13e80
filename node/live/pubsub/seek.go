package pubsub

import (
	"context"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (s *server) seek(ctx context.Context, req *pubsubpb.SeekRequest) (*pubsubpb.SeekResponse, error) {
	if err := onlyFields(req, "subscription", "time", "snapshot"); err != nil {
		return nil, err
	}
	found, err := s.lookup(ctx, "subscription", req.GetSubscription(), subscriptions)
	if err != nil {
		return nil, err
	}
	seek := &call.Seek{Subscription: found.Subscription.Ref()}
	switch {
	case req.GetSnapshot() != "":
		seek.To.Kind = model.StartOffsets
		if seek.Offsets, err = s.snapshotOffsets(ctx, req.GetSnapshot(), &found.Subscription); err != nil {
			return nil, err
		}
	case req.GetTime().IsValid():
		// Sub saturates for the distant times that clients use to replay or purge everything.
		sinceEpoch := req.GetTime().AsTime().Sub(time.Unix(0, 0))
		seek.To = model.Start{Kind: model.StartTime, Time: model.Wall(max(sinceEpoch, 0))}
	default:
		return nil, model.Invalid("target", "must be a valid time or a snapshot")
	}
	_, err = submit[*call.SeekResult](ctx, s, seek)
	return &pubsubpb.SeekResponse{}, err
}

// snapshotOffsets returns the offsets at which target continues after a seek to the named snapshot.
func (s *server) snapshotOffsets(
	ctx context.Context, name string, target *model.Subscription,
) ([]call.PartitionOffset, error) {
	snapshot, err := s.lookup(ctx, "snapshot", name, snapshots)
	if err != nil {
		return nil, err
	}
	if snapshot.Topic.ID != target.Topic {
		return nil, model.Errorf(model.FailedPrecondition, "%s and %s belong to different topics", name, target.Alias)
	}
	partitions, err := s.cursorsOf(ctx, &snapshot.Subscription)
	var offsets []call.PartitionOffset
	for _, p := range partitions {
		offsets = append(offsets, call.PartitionOffset{Partition: p.Partition, Offset: max(p.Cursor, p.LogStart)})
	}
	return offsets, err
}
