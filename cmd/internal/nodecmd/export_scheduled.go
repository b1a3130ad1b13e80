package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
)

// scheduledLine is a pending scheduled message. pub rejects its fields, and so cannot publish it early.
type scheduledLine struct {
	Topic   string    `json:"topic"`
	ID      string    `json:"id"`
	DueTime time.Time `json:"dueTime"`
	cli.MessageLine
	Partition *uint32 `json:"partition,omitempty"` // only if the publisher chose one
	Offset    *uint64 `json:"offset,omitempty"`    // always nil: it has none yet
}

// stagingReplica returns the topic and the replica with a topic's scheduled messages. Either can be nil.
func (e *exporter) stagingReplica(t *model.Topic) (*model.Topic, *storedReplica, error) {
	i := slices.IndexFunc(e.topics, func(s *model.Topic) bool { return s.Name == model.StagingName(t.Name) })
	if i < 0 {
		return nil, nil, nil
	}
	staging := e.topics[i]
	p, err := e.longestReplica(staging.Partitions[0])
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("%s: %w", staging.Name, err)
	case p == nil:
		e.std.Notef("warning: %s: scheduled messages are not exported, because this node has no replica of %s",
			t.Name, staging.Name)
	case p.Releasing():
		// They are no longer pending and may be in no partition yet, so both kinds of export can lack them.
		e.reportIncomplete("%s: scheduled messages were being released, and may be missing from the export", t.Name)
	}
	return staging, p, nil
}

// reportScheduled warns about the scheduled messages that an export of a topic's partitions leaves out.
func (e *exporter) reportScheduled(t *model.Topic) error {
	_, p, err := e.stagingReplica(t)
	if p != nil && p.Pending() > 0 {
		e.std.Notef("warning: %s: %s not exported; run again with --scheduled",
			t.Name, cli.Count(p.Pending(), "scheduled message"))
	}
	return err
}

// exportScheduled writes a topic's pending scheduled messages.
func (e *exporter) exportScheduled(ctx context.Context, t *model.Topic) error {
	staging, p, err := e.stagingReplica(t)
	if p == nil {
		e.incomplete = e.incomplete || staging != nil
		return err
	}
	exported := map[string]bool{}
	damage, err := node.ScanPartition(p.fs, p.StoredPartition, func(v batch.View) error {
		messages, err := p.Scheduled(staging, v)
		if err != nil {
			e.reportDamage("%s: %v", staging.Name, err)
		}
		for i := range messages {
			m := &messages[i]
			if exported[m.ID] {
				continue
			}
			exported[m.ID] = true
			out := clientMessage(&m.Message)
			out.AppendTime = time.Unix(0, int64(v.AppendTime()))
			line := scheduledLine{Topic: t.Name, ID: m.ID, DueTime: time.Unix(0, int64(m.Due)).UTC(),
				MessageLine: cli.LineOf(out)}
			if m.HasPartition {
				line.Partition = new(uint32(m.Partition))
			}
			if err := cli.WriteJSON(e.out, line); err != nil {
				return err
			}
		}
		return ctx.Err()
	})
	if err := errors.Join(err, e.out.Flush()); err != nil {
		return err
	}
	for _, d := range damage {
		e.reportDamage("%s at byte %d: %s", d.File, d.Position, d.Cause)
	}
	e.std.Notef("%s: exported %s", t.Name, cli.Count(len(exported), "scheduled message"))
	if pending := p.Pending(); uint64(len(exported)) < pending {
		where := "not on this disk"
		if p.LogStart < p.LocalStart {
			where = "in the object store; use tapedeck restore"
		}
		e.reportIncomplete("%s: %d are pending, and the others are %s", t.Name, pending, where)
	}
	return nil
}
