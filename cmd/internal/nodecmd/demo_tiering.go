package nodecmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// replayFromStore evicts all messages and reads them back from the object store.
func (d *demo) replayFromStore(ctx context.Context) error {
	d.say("Setting the local retention to 1s, which moves the messages to the object store (here a directory).")
	if _, err := d.admin.UpdateTopic(ctx, &tapedeckv1.UpdateTopicRequest{
		Topic: demoTopic, LocalRetentionTime: durationpb.New(time.Second),
	}); err != nil {
		return fmt.Errorf("update topic: %w", err)
	}
	partitions, err := d.awaitEviction(ctx)
	if err != nil {
		return fmt.Errorf("wait for eviction: %w", err)
	}
	for _, p := range partitions {
		d.note("partition %d: %s in the object store, %s local", p.GetPartition(),
			cli.Size(p.GetTiering().GetTieredBytes()), cli.Size(p.GetTiering().GetLocalBytes()))
	}
	d.say("Rewinding kitchen to the earliest message and replaying from the object store.")
	return d.replayAll(ctx)
}

func (d *demo) awaitEviction(ctx context.Context) ([]*tapedeckv1.PartitionInfo, error) {
	local := func(p *tapedeckv1.PartitionInfo) bool {
		return p.GetTiering() == nil || p.GetTiering().GetLocalStart() < p.GetHighWatermark()
	}
	for {
		t, err := d.admin.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: demoTopic})
		if err != nil || !slices.ContainsFunc(t.GetPartitions(), local) {
			return t.GetPartitions(), err
		}
		time.Sleep(50 * time.Millisecond)
	}
}
