package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// restoreDelay is the delay of a message that must outlast the backup and the loss of all nodes.
const restoreDelay = 20 * time.Second

// restore backs the cluster up, replaces it, and expects the pending messages in the new one.
func (r *scheduledRun) restore(ctx context.Context) error {
	store, due := "file://"+filepath.Join(r.Dir, "objects"), time.Now().Add(restoreDelay)
	if r.full {
		if _, err := r.client.Schedule(ctx, scheduledTopic,
			client.ScheduledMessage{Message: scheduledMessage(r.count), At: due,
				Partition: new(uint32(1))}); err != nil {
			return err
		}
	}
	r.cluster.Stop()
	r.cluster.Flags = []string{"--object-store", store, "--segment-age", "1s"}
	if err := errors.Join(r.cluster.Launch(ctx), r.awaitBackup(ctx)); err != nil {
		return err
	}
	r.cluster.Stop()
	outlasted := r.full && time.Now().Before(due)
	for _, n := range r.cluster.Nodes {
		if err := n.Wipe(); err != nil {
			return err
		}
	}
	if err := r.connect(ctx); err != nil {
		return err
	}
	if _, err := r.cluster.CLI().Run(ctx, "restore --take-ownership --from "+store, ""); err != nil {
		return err
	}
	if err := errors.Join(r.checkPending(ctx), r.awaitMarker(ctx)); err != nil || !outlasted {
		return err
	}
	harness.Sleep(ctx, time.Until(due))
	return r.awaitLast(ctx, due)
}

// awaitBackup waits until every segment is closed and no node has anything left to save.
func (r *scheduledRun) awaitBackup(ctx context.Context) error {
	harness.Sleep(ctx, 2500*time.Millisecond) // a leader checks the age of its segment once a second
	return r.cluster.Await(ctx, scheduledPatience, func(ctx context.Context) error {
		for _, n := range r.cluster.Nodes {
			for _, format := range []string{
				`tapedeck_tier_pending_bytes{node=%q}`, `tapedeck_backup_age_seconds{data="messages",node=%q}`,
			} {
				series := fmt.Sprintf(format, n.ID)
				if v, err := r.metric(ctx, n, series); err != nil || v != 0 {
					return errors.Join(fmt.Errorf("%s is %v", series, v), err)
				}
			}
		}
		return nil
	})
}

func (r *scheduledRun) checkPending(ctx context.Context) error {
	want, got := r.distant(), map[string]int{}
	for m, err := range r.client.Scheduled(ctx, scheduledTopic) {
		if err != nil {
			return err
		}
		if i := numberOf(m.Message); i < r.count && m.At.Equal(r.due(i)) {
			got[m.ID] = i
		}
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("the restored cluster lists %d pending messages, which differ from the %d expected",
			len(got), len(want))
	}
	id := r.ids[r.near+1]
	if canceled, err := r.client.CancelScheduled(ctx, scheduledTopic, id); err != nil || len(canceled) != 1 {
		return errors.Join(fmt.Errorf("%s cannot be canceled after the restore", id), err)
	}
	r.Say("restored %d pending messages", len(got))
	return nil
}

// awaitLast expects the message that was scheduled just before the backup at the end of partition 1.
func (r *scheduledRun) awaitLast(ctx context.Context, due time.Time) error {
	return r.cluster.Await(ctx, scheduledPatience, func(ctx context.Context) error {
		t, err := r.client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: scheduledTopic})
		if err != nil {
			return err
		}
		got, err := r.client.Fetch(ctx, client.FetchRequest{Topic: scheduledTopic, Partition: 1,
			Offset: t.GetPartitions()[1].GetHighWatermark() - 1})
		if err == nil && (numberOf(got.Messages[0]) != r.count || got.Messages[0].AppendTime.Before(due)) {
			err = errors.New("a restored message was not released at its time")
		} else if err == nil {
			r.Say("a restored message was released %v after its time",
				got.Messages[0].AppendTime.Sub(due).Round(time.Millisecond))
		}
		return err
	})
}
