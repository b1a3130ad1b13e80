package apply

import (
	"cmp"
	"context"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
)

type topic struct {
	name, owner string
	partitions  uint32
	model.TopicSettings
	cleanup model.Cleanup
}

var topics = kind[topic]{
	section: "topics",
	noun:    "topic",
	defaults: topic{
		partitions: model.DefaultPartitions,
		TopicSettings: model.TopicSettings{
			Replicas:        model.DefaultReplicas,
			RetentionTime:   model.DefaultRetention,
			MaxMessageBytes: model.MaxMessageBytes,
			IDWindow:        model.DefaultIDWindow,
		},
		cleanup: model.Cleanup{Policy: model.CleanupDelete, TombstoneRetention: model.DefaultTombstoneRetention},
	},
	fields: []field[topic]{
		{name: "name", role: required, help: "1 to 249 characters from A-Z a-z 0-9 . _ -",
			value:   bind(plainText[string](), func(t *topic) *string { return &t.name }),
			effects: harmless[topic]},
		{name: "owner", role: immutable, help: "Contact for this topic (free text).",
			value:   bind(plainText[string](), func(t *topic) *string { return &t.owner }),
			effects: harmless[topic]},
		{name: "partitions", help: "Number of partitions (default: 1). It can only increase.",
			value:   bind(count(1, maxCount), func(t *topic) *uint32 { return &t.partitions }),
			effects: morePartitions},
		{name: "replicas", help: "Replication factor: 1, 3 (default) or 5.",
			value:   bind(count(1, maxCount), func(t *topic) *uint32 { return &t.Replicas }),
			effects: fewerReplicas},
		{name: "retention", api: "retention_time", help: "How long to keep messages, such as 12h, 7d (default) or forever.",
			value:   bind(retentionTime, func(t *topic) *time.Duration { return &t.RetentionTime }),
			effects: shorterRetention},
		{name: "local-retention", api: "local_retention_time",
			help:    "How long messages stay on disk if they are also in the object store (default: 1d).",
			value:   bind(retentionTime, func(t *topic) *time.Duration { return &t.LocalRetentionTime }),
			effects: harmless[topic]},
		{name: "retention-bytes", help: "Size limit per partition, such as 10GiB (default: 0, no limit).",
			value:   bind(size[uint64](0, math.MaxUint64-1), func(t *topic) *uint64 { return &t.RetentionBytes }),
			effects: smallerRetention},
		{name: "max-message-bytes", help: "Maximum message size, from 1KiB to 10MiB (default: 1MiB).",
			value:   bind(size[uint32](1, math.MaxUint32), func(t *topic) *uint32 { return &t.MaxMessageBytes }),
			effects: smallerMessages},
		{name: "id-window", help: "How long a repeated message ID is dropped, from 1s to 1d (default: 10m).",
			value:   bind(positiveDuration, func(t *topic) *time.Duration { return &t.IDWindow }),
			effects: shorterIDWindow},
		{name: "cleanup", help: "What removes messages: retention (delete, the default), compaction, or both.",
			value:   bind(cleanupPolicy, func(t *topic) *model.CleanupPolicy { return &t.cleanup.Policy }),
			effects: newCompaction},
		{name: "tombstone-retention", help: "How long compaction keeps a tombstone (default: 1d).",
			value:   bind(retentionTime, func(t *topic) *time.Duration { return &t.cleanup.TombstoneRetention }),
			effects: earlierCompaction},
		{name: "min-compaction-lag", help: "Do not compact messages that are younger than this.",
			value:   bind(durationOrZero, func(t *topic) *time.Duration { return &t.cleanup.MinLag }),
			effects: earlierCompaction},
		{name: "max-compaction-lag", help: "Start a compaction when a message reaches this age (default: 0, no limit).",
			value:   bind(durationOrZero, func(t *topic) *time.Duration { return &t.cleanup.MaxLag }),
			effects: earlierCompaction},
	},
}

var cleanupPolicy = choice(map[string]model.CleanupPolicy{
	"delete": model.CleanupDelete, "compact": model.CleanupCompact, "compact,delete": model.CleanupCompactDelete,
})

func topicFromAPI(in *tapedeckv1.Topic) topic {
	t := topics.defaults
	t.name = in.GetName()
	t.owner = in.GetOwner()
	t.partitions = in.GetPartitions()
	t.Replicas = in.GetReplicas()
	t.RetentionTime = in.GetRetentionTime().AsDuration()
	t.LocalRetentionTime = in.GetLocalRetentionTime().AsDuration()
	t.RetentionBytes = in.GetRetentionBytes()
	t.MaxMessageBytes = in.GetMaxMessageBytes()
	t.IDWindow = cmp.Or(in.GetIdWindow().AsDuration(), model.DefaultIDWindow)
	if c := in.GetCleanup(); c != nil {
		t.cleanup = model.Cleanup{
			Policy:             model.CleanupPolicy(c.GetPolicy()),
			TombstoneRetention: c.GetTombstoneRetention().AsDuration(),
			MinLag:             c.GetMinCompactionLag().AsDuration(),
			MaxLag:             c.GetMaxCompactionLag().AsDuration(),
		}
	}
	return t
}

// request is the topic's creation as the broker validates it.
func (t *topic) request() call.Request {
	create := &call.CreateTopic{Name: t.name, Owner: t.owner, Partitions: t.partitions, Settings: t.TopicSettings}
	if t.cleanup == topics.defaults.cleanup {
		return create
	}
	return &call.WithOptions{Request: create, Options: call.Options{Cleanup: t.cleanup}}
}

func (t *topic) validate() *model.Error {
	_, err := model.Cleanup{}.Patch(t.cleanup)
	return cmp.Or(meta.Validate(t.request()), err)
}

func (t *topic) create(ctx context.Context, cl *client.Client) ([]string, error) {
	defaults := &topics.defaults
	resp, err := cl.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{
		Name:               t.name,
		Owner:              t.owner,
		Partitions:         t.partitions,
		Replicas:           t.Replicas,
		RetentionTime:      changedDuration(defaults.RetentionTime, t.RetentionTime),
		LocalRetentionTime: changedDuration(0, t.LocalRetentionTime),
		RetentionBytes:     t.RetentionBytes,
		MaxMessageBytes:    t.MaxMessageBytes,
		IdWindow:           changedDuration(defaults.IDWindow, t.IDWindow),
		Cleanup:            changedCleanup(defaults.cleanup, t.cleanup),
	})
	return resp.GetWarnings(), err
}

// reachableFrom returns the topic that an update of have can make of t. The API cannot unset the local
// retention, so it gets the default's value.
func (t topic) reachableFrom(have *topic) topic {
	const defaultLocalRetention = 24 * time.Hour
	if t.LocalRetentionTime == 0 && have.LocalRetentionTime != 0 {
		t.LocalRetentionTime = min(defaultLocalRetention, t.RetentionTime)
	}
	return t
}

func (t *topic) update(ctx context.Context, cl *client.Client, have *topic) ([]string, error) {
	rest := *have
	// The API does not take replicas and compaction settings in one request.
	if rest.Replicas != t.Replicas {
		_, err := cl.UpdateTopic(ctx, &tapedeckv1.UpdateTopicRequest{Topic: t.name, Replicas: &t.Replicas})
		rest.Replicas = t.Replicas
		if err != nil || rest == *t {
			return nil, err
		}
	}
	if err := t.lowerLimits(ctx, cl, have); err != nil {
		return nil, err
	}
	update := &tapedeckv1.UpdateTopicRequest{
		Topic:              t.name,
		Partitions:         changed(have.partitions, t.partitions),
		RetentionTime:      changedDuration(have.RetentionTime, t.RetentionTime),
		LocalRetentionTime: changedDuration(have.LocalRetentionTime, t.LocalRetentionTime),
		RetentionBytes:     changed(have.RetentionBytes, t.RetentionBytes),
		MaxMessageBytes:    changed(have.MaxMessageBytes, t.MaxMessageBytes),
		IdWindow:           changedDuration(have.IDWindow, t.IDWindow),
		Cleanup:            changedCleanup(have.cleanup, t.cleanup),
	}
	resp, err := cl.UpdateTopic(ctx, update)
	return resp.GetWarnings(), err
}

// lowerLimits forces the losses to retention that the plan has asked about. It has its own request, so that the node
// still refuses more partitions over a backlog, and the compaction of dead letters.
func (t *topic) lowerLimits(ctx context.Context, cl *client.Client, have *topic) error {
	ageBefore, bytesBefore := have.retentionLimits()
	age, bytes := t.retentionLimits()
	leavesCompact := have.cleanup.Policy == model.CleanupCompact && t.cleanup.Policy != model.CleanupCompact
	if age >= ageBefore && bytes >= bytesBefore && !leavesCompact {
		return nil
	}
	update := &tapedeckv1.UpdateTopicRequest{
		Topic:              t.name,
		RetentionTime:      changedDuration(have.RetentionTime, t.RetentionTime),
		LocalRetentionTime: changedDuration(have.LocalRetentionTime, t.LocalRetentionTime),
		RetentionBytes:     changed(have.RetentionBytes, t.RetentionBytes),
		Force:              true,
	}
	if leavesCompact {
		update.Cleanup = changedCleanup(have.cleanup, t.cleanup)
	}
	_, err := cl.UpdateTopic(ctx, update)
	return err
}

// retentionLimits returns the limits in effect, with the highest value for none.
func (t *topic) retentionLimits() (time.Duration, uint64) {
	if t.cleanup.Policy == model.CleanupCompact {
		return model.RetentionForever, math.MaxUint64
	}
	return t.RetentionTime, cmp.Or(t.RetentionBytes, math.MaxUint64)
}

func changedCleanup(have, want model.Cleanup) *tapedeckv1.Cleanup {
	if have == want {
		return nil
	}
	return &tapedeckv1.Cleanup{
		Policy:             tapedeckv1.CleanupPolicy(want.Policy),
		TombstoneRetention: changedDuration(have.TombstoneRetention, want.TombstoneRetention),
		MinCompactionLag:   changedDuration(have.MinLag, want.MinLag),
		MaxCompactionLag:   changedDuration(have.MaxLag, want.MaxLag),
	}
}

// changed returns the value for a field of an update, which is nil to keep the current one.
func changed[V comparable](have, want V) *V {
	if have == want {
		return nil
	}
	return &want
}

func changedDuration(have, want time.Duration) *durationpb.Duration {
	if have == want {
		return nil
	}
	return durationpb.New(want)
}
