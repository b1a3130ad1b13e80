package services

import (
	"context"
	"net/url"
	"strconv"
	"strings"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// RestoreCluster implements ClusterService.
func (s clusterService) RestoreCluster(
	ctx context.Context, req *tapedeckv1.RestoreClusterRequest,
) (*tapedeckv1.RestoreClusterResponse, error) {
	c, failure := s.toRestore(req)
	if failure != nil {
		return nil, s.dispatcher.WireError(failure)
	}
	r, err := askFor[*call.RestoreStatus](ctx, s.dispatcher, c)
	if err != nil {
		return nil, err
	}
	out := &tapedeckv1.RestoreClusterResponse{Done: r.Done, Error: r.Problem, Owned: r.Owned, CatalogTime: wall(r.Saved)}
	if r.Source != 0 {
		out.SourceClusterId = model.FormatClusterID(r.Source)
	}
	if r.Done {
		warnings, ancestors := r.Notes()
		out.Error, out.Warnings = "", warnings
		for _, cluster := range ancestors {
			out.UnownedClusterIds = append(out.UnownedClusterIds, model.FormatClusterID(cluster))
		}
	}
	for _, p := range r.Partitions {
		if strings.HasSuffix(p.Topic, model.ChunkTopicName("")) && p.Warning == "" {
			continue // the topic's own row covers its compacted messages
		}
		out.Partitions = append(out.Partitions, &tapedeckv1.RestoredPartition{
			Topic: p.Topic, Partition: uint32(p.Partition), LogStart: uint64(p.Start), HighWatermark: uint64(p.End),
			LastAppendTime: wall(p.LastTime), Warning: p.Warning,
		})
	}
	for _, sub := range r.Subscriptions {
		out.Subscriptions = append(out.Subscriptions, &tapedeckv1.RestoredSubscription{
			Subscription: sub.Ref, CursorTime: wall(sub.Saved), ClampedCursors: sub.Clamped, Warning: sub.Warning,
		})
	}
	return out, nil
}

func (s clusterService) toRestore(req *tapedeckv1.RestoreClusterRequest) (*call.Restore, *model.Error) {
	c := &call.Restore{TakeOwnership: req.GetTakeOwnership()}
	if id := req.GetSourceClusterId(); id != "" {
		var err error
		if c.Source, err = strconv.ParseUint(id, 16, 64); err != nil || c.Source == 0 {
			return nil, model.Invalid("source_cluster_id", "must be a cluster ID of 16 hexadecimal digits")
		}
	}
	const advice = "a restored cluster reads its messages from the backup, " +
		"so start every node with the backup's URL as --object-store"
	switch store := s.dispatcher.ObjectStore; {
	case store == nil:
		return nil, model.Errorf(model.FailedPrecondition, "node %s has no object store; %s",
			s.dispatcher.Engine.ID(), advice)
	case req.GetObjectStore() != "" && storeLocation(req.GetObjectStore()) != storeLocation(store.String()):
		return nil, model.Errorf(model.FailedPrecondition, "node %s uses another object store, %s; %s",
			s.dispatcher.Engine.ID(), store, advice)
	}
	return c, nil
}

// storeLocation returns a store's URL without options, escapes and trailing slashes.
func storeLocation(store string) string {
	location, _, _ := strings.Cut(store, "?")
	if plain, err := url.PathUnescape(location); err == nil {
		location = plain
	}
	return strings.TrimRight(location, "/")
}
