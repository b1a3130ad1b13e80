package services

import (
	"cmp"
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func toCleanup(in *tapedeckv1.Cleanup) (c model.Cleanup, err *model.Error) {
	if in == nil {
		return c, nil
	}
	if _, known := tapedeckv1.CleanupPolicy_name[int32(in.GetPolicy())]; !known {
		return c, model.Invalid("cleanup", "has the unknown policy %d", in.GetPolicy())
	}
	c.Policy = model.CleanupPolicy(in.GetPolicy())
	err = durations(
		durationField{"tombstone_retention", in.GetTombstoneRetention(), &c.TombstoneRetention},
		durationField{"min_compaction_lag", in.GetMinCompactionLag(), &c.MinLag},
		durationField{"max_compaction_lag", in.GetMaxCompactionLag(), &c.MaxLag},
	)
	if err == nil && in.GetTombstoneRetention() != nil && c.TombstoneRetention == 0 {
		err = model.Invalid("tombstone_retention", "must be positive")
	}
	if in.GetMinCompactionLag() != nil {
		c.MinLag = cmp.Or(c.MinLag, model.NoLag)
	}
	if in.GetMaxCompactionLag() != nil {
		c.MaxLag = cmp.Or(c.MaxLag, model.NoLag)
	}
	return c, err
}

// withCleanup adds the settings to a CreateTopic or UpdateTopic.
func withCleanup(req call.Request, c model.Cleanup) call.Request {
	if c == (model.Cleanup{}) {
		return req
	}
	return &call.WithOptions{Request: req, Options: call.Options{Cleanup: c}}
}

func fromCleanup(c model.Cleanup) *tapedeckv1.Cleanup {
	if c == (model.Cleanup{}) {
		return nil
	}
	return &tapedeckv1.Cleanup{Policy: tapedeckv1.CleanupPolicy(cmp.Or(c.Policy, model.CleanupDelete)),
		TombstoneRetention: span(c.Tombstones()), MinCompactionLag: span(c.MinLag), MaxCompactionLag: span(c.MaxLag)}
}

func fromCompaction(c model.Cleanup, s *call.CompactionStatus) *tapedeckv1.PartitionCompaction {
	if s == nil || !c.Compacts() && s.End == 0 {
		return nil
	}
	out := &tapedeckv1.PartitionCompaction{CompactedEnd: uint64(s.End), CompactedBytes: s.Bytes,
		StalledFor: span(s.StalledFor), Error: text(s.Problem)}
	if c.Compacts() {
		out.BacklogBytes = s.BacklogBytes
	}
	if s.Running {
		out.Percent = &s.Percent
	}
	return out
}

// policyWarnings names the settings that have no effect under a topic's cleanup policy.
func policyWarnings(policy model.CleanupPolicy, s model.TopicSettings, c model.Cleanup) []string {
	limited := s.RetentionTime != 0 && s.RetentionTime != model.RetentionForever ||
		s.RetentionBytes != 0 && s.RetentionBytes != 1<<64-1
	switch {
	case policy == model.CleanupCompact && limited:
		return []string{"retention has no effect under the cleanup policy compact; use compact,delete to apply both"}
	case policy < model.CleanupCompact && (c.TombstoneRetention > 0 || c.MinLag > 0 || c.MaxLag > 0):
		return []string{"the tombstone retention and the compaction lags have no effect under the cleanup policy delete"}
	}
	return nil
}

// storedPolicyWarnings is policyWarnings for the settings that differ from their defaults.
func storedPolicyWarnings(t *model.Topic) []string {
	s, c := t.Settings, t.Cleanup
	if s.RetentionTime == model.DefaultRetention {
		s.RetentionTime = 0
	}
	if c.TombstoneRetention == model.DefaultTombstoneRetention {
		c.TombstoneRetention = 0
	}
	return policyWarnings(c.Policy, s, c)
}

// cleanupWarnings returns the warnings about a topic's cleanup settings.
func cleanupWarnings(r *call.GetTopicResult) []string {
	warnings := storedPolicyWarnings(&r.Topic)
	if r.Topic.Cleanup.Compacts() && len(r.DeadLetterSources) > 0 {
		warnings = append(warnings, "topic "+r.Topic.Name+" is compacted, so a dead letter is lost once "+
			"a later one has its key; use the cleanup policy delete to keep them all")
	}
	return warnings
}

// changeWarnings returns the warnings for the settings of a request that has succeeded.
func (d *Dispatcher) changeWarnings(ctx context.Context, topic string, s model.TopicSettings, c model.Cleanup,
) []string {
	var warnings []string
	d.Engine.Inspect(ctx, func(shard *core.Shard) {
		if catalog := shard.Catalog(); catalog != nil {
			if t, ok := catalog.Topic(topic); ok {
				if warnings = policyWarnings(t.Cleanup.Policy, s, c); warnings == nil && c.Policy != 0 {
					warnings = storedPolicyWarnings(t)
				}
			}
		}
	})
	return append(d.topicWarnings(ctx, topic, s), warnings...)
}
