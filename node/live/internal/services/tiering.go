package services

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// topicWarnings logs and returns the reason why a topic's new local retention has no effect, if any.
func (d *Dispatcher) topicWarnings(ctx context.Context, topic string, s model.TopicSettings) []string {
	if s.LocalRetentionTime == 0 {
		return nil
	}
	var warning string
	if !d.Engine.Inspect(ctx, func(shard *core.Shard) { warning = shard.LocalRetentionWarning() }) || warning == "" {
		return nil
	}
	d.Log.Warn(warning, "topic", topic)
	return []string{warning}
}

// withTiering adds the state of tiered storage to a response.
func withTiering(out *tapedeckv1.GetTopicResponse, r *call.GetTopicResult) *tapedeckv1.GetTopicResponse {
	if r.Tiering.Warning != "" {
		out.Warnings = append(out.Warnings, r.Tiering.Warning)
	}
	if !r.Tiering.Enabled {
		return out
	}
	out.Tiering = &tapedeckv1.TopicTiering{}
	if d := r.Tiering.LocalRetention; d != 0 {
		out.Tiering.LocalRetentionTime = span(d)
	}
	return out
}

func fromTierStatus(t *call.TierStatus) *tapedeckv1.PartitionTiering {
	if t == nil {
		return nil
	}
	return &tapedeckv1.PartitionTiering{
		LocalStart: uint64(t.LocalStart), TieredEnd: uint64(t.TieredEnd), BackupEnd: uint64(t.BackupEnd),
		LocalBytes: t.LocalBytes, TieredBytes: t.TieredBytes, PendingBytes: t.PendingBytes, Error: t.Problem,
	}
}
