package pubsub

import (
	"context"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A snapshot is a native subscription that starts at another's cursors and is never read. Unlike
// a native snapshot, it outlives its source, has labels, keeps messages and expires.

const minSnapshotLifetime, maxSnapshotLifetime = time.Minute, 7 * day

func snapshotProto(d *model.Subscription) *pubsubpb.Snapshot {
	out := &pubsubpb.Snapshot{Name: d.Alias, Topic: topicNameOf(d), Labels: visibleLabels(d.Labels)}
	if expires, err := time.Parse(time.RFC3339Nano, d.Labels.Get(expireTimeLabel)); err == nil {
		out.ExpireTime = timestamppb.New(expires)
	}
	return out
}

// expireAt returns the settings that delete a snapshot at the given time. Every update needs
// them, because an update restarts the native timer.
func expireAt(expires time.Time, patch *labelPatch) model.SubscriptionSettings {
	patch.set(expireTimeLabel, expires.UTC().Format(time.RFC3339Nano))
	return model.SubscriptionSettings{ExpireWhenUnusedIn: max(time.Until(expires), ttlRange.least)}
}

// cursorsOf returns a subscription's position in every partition.
func (s *server) cursorsOf(ctx context.Context, d *model.Subscription) ([]call.SubscriptionPartition, error) {
	status, err := submit[*call.GetSubscriptionResult](ctx, s, &call.GetSubscription{Subscription: d.Ref()})
	if err != nil {
		return nil, err
	}
	for _, p := range status.Partitions {
		if p.Err != nil {
			return nil, p.Err
		}
	}
	return status.Partitions, nil
}

// latestExpiry returns how long a snapshot of found's cursors can exist: until retention may
// remove its oldest message, and at most maxSnapshotLifetime.
func (s *server) latestExpiry(ctx context.Context, found *call.LookupResult) (time.Time, error) {
	now := time.Now()
	partitions, err := s.cursorsOf(ctx, &found.Subscription)
	var age time.Duration
	for _, p := range partitions {
		if p.OldestTime != 0 {
			age = max(age, now.Sub(time.Unix(0, int64(p.OldestTime))))
		}
	}
	retention := max(found.Topic.Settings.RetentionTime, found.Subscription.Retention)
	return now.Add(min(retention-age, maxSnapshotLifetime)), err
}

func (s *server) createSnapshot(ctx context.Context, req *pubsubpb.CreateSnapshotRequest) (*pubsubpb.Snapshot, error) {
	if err := onlyFields(req, "name", "subscription", "labels"); err != nil {
		return nil, err
	}
	found, err := s.lookup(ctx, "subscription", req.GetSubscription(), subscriptions)
	if err != nil {
		return nil, err
	}
	name, err := parseNewName(req.GetName(), req.GetSubscription(), snapshots)
	if err != nil {
		return nil, err
	}
	source := &found.Subscription
	s.recordActivity(ctx, source)
	if found.Topic.Detached {
		return nil, model.Errorf(model.FailedPrecondition, "the topic of %s was deleted", source.Alias)
	}
	patch := labelPatch{Options: call.Options{Alias: name.String(), Exclusive: true, Retention: source.Retention}}
	if err := patch.replace(req.GetLabels()); err != nil {
		return nil, err
	}
	patch.set(topicLabel, topicNameOf(source))
	expires, err := s.latestExpiry(ctx, found)
	if err != nil {
		return nil, err
	}
	if time.Until(expires) < minSnapshotLifetime {
		return nil, model.Errorf(model.FailedPrecondition, "the snapshot would expire within %v; raise the "+
			"message_retention_duration of %s or acknowledge its oldest messages", minSnapshotLifetime, source.Alias)
	}
	created, err := submit[*call.CreateSubscriptionCallResult](ctx, s, &call.CreateSubscriptionCall{
		Topic: source.TopicName, Name: snapshotPrefix + name.native(), From: source.Ref(),
		Settings: expireAt(expires, &patch), Options: &patch.Options,
	})
	if err != nil {
		return nil, err
	}
	return snapshotProto(&created.Subscription), nil
}

func (s *server) getSnapshot(ctx context.Context, req *pubsubpb.GetSnapshotRequest) (*pubsubpb.Snapshot, error) {
	found, err := s.lookup(ctx, "snapshot", req.GetSnapshot(), snapshots)
	if err != nil {
		return nil, err
	}
	return snapshotProto(&found.Subscription), nil
}

func (s *server) updateSnapshot(ctx context.Context, req *pubsubpb.UpdateSnapshotRequest) (*pubsubpb.Snapshot, error) {
	found, err := s.lookup(ctx, "snapshot.name", req.GetSnapshot().GetName(), snapshots)
	if err != nil {
		return nil, err
	}
	snapshot := snapshotProto(&found.Subscription)
	previous := snapshot.GetExpireTime().AsTime()
	fields, err := applyMask(snapshot, req.GetSnapshot(), req.GetUpdateMask(), "name", "topic")
	if err != nil {
		return nil, err
	}
	patch := labelPatch{old: found.Subscription.Labels}
	if fields["labels"] {
		if err := patch.replace(snapshot.GetLabels()); err != nil {
			return nil, err
		}
	}
	expires := snapshot.GetExpireTime().AsTime()
	if !snapshot.GetExpireTime().IsValid() || expires.Before(time.Now()) {
		return nil, model.Invalid("expire_time", "must be in the future")
	}
	if expires.After(previous) {
		latest, err := s.latestExpiry(ctx, found)
		if err != nil {
			return nil, err
		}
		if expires.After(latest) {
			return nil, model.Invalid("expire_time", "must not be after %s", latest.UTC().Format(time.RFC3339))
		}
	}
	update := &call.UpdateSubscription{Subscription: found.Subscription.Ref(), Settings: expireAt(expires, &patch)}
	return snapshot, s.change(ctx, &call.WithOptions{Request: update, Options: patch.Options})
}

func (s *server) deleteSnapshot(ctx context.Context, req *pubsubpb.DeleteSnapshotRequest) (*emptypb.Empty, error) {
	return s.deleteByAlias(ctx, "snapshot", req.GetSnapshot(), snapshots)
}
