package main

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// This file has the quiet partition, which the fault recover adds to each topic. No driver writes to it, so its log
// ends with the recovery's gap until the run adds a last record.

const (
	quietPartition = partitions
	quietRole      = "quiet"
	// quietEnd is the end of the quiet partition before the recovery. Its records are "quiet OFFSET".
	quietEnd = 21
	// gapReader starts within the gap, as if it had read records that the survivor lacks.
	gapReader = "replay2"
)

// quietReads counts how often a group has read each record of the quiet partition, by its number.
type quietReads map[int]int

// writeQuiet appends the records with the numbers [from, to).
func (t *trial) writeQuiet(ctx context.Context, from, to int) error {
	kafka, err := connectFranz(kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression())) // some clients lack Snappy
	if err != nil {
		return err
	}
	defer kafka.Close()
	var records []*kgo.Record
	for number := from; number < to; number++ {
		payload := record{quietRole, number}.String()
		records = append(records, &kgo.Record{Topic: t.names.topic(), Partition: quietPartition, Value: []byte(payload)})
	}
	return kafka.ProduceSync(ctx, records...).FirstErr()
}

// setQuietPosition moves a group without members.
func (t *trial) setQuietPosition(ctx context.Context, role string, offset uint64) error {
	native, err := connectNative()
	if err != nil {
		return err
	}
	defer native.Close()
	offsets := []*tapedeckv1.SeekOffset{{Partition: quietPartition, Offset: offset}}
	if isNative(t.client) {
		_, err = native.Seek(ctx, &tapedeckv1.SeekRequest{Subscription: t.names.subscription(t.names.topic(), role),
			Target: &tapedeckv1.SeekRequest_Offsets{Offsets: &tapedeckv1.SeekOffsets{Offsets: offsets}}})
		return err
	}
	return native.SetGroupOffsets(ctx,
		&tapedeckv1.SetGroupOffsetsRequest{Group: t.names.groupID(role), Topic: t.names.topic(), Offsets: offsets})
}

// awaitQuietRecord waits until the groups have read a record.
func (t *trial) awaitQuietRecord(ctx context.Context, number int, groups ...string) error {
	lacks := func(group string) bool { return t.quiet[group][number] == 0 }
	if err := t.await(ctx, stepTimeout, func() bool { return !slices.ContainsFunc(groups, lacks) }); err != nil {
		return fmt.Errorf("the groups %v do not read %q: %w", groups, record{quietRole, number}, err)
	}
	return nil
}

// awaitNoQuietLag waits until Tapedeck reports no lag on the quiet partition. So must the offsets that a Kafka client
// subtracts.
func (t *trial) awaitNoQuietLag(ctx context.Context, roles ...string) error {
	var problem error
	err := t.await(ctx, stepTimeout, func() bool {
		for _, role := range roles {
			problem = t.checkNoQuietLag(ctx, role)
			if problem != nil {
				return false
			}
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("%w; last problem: %w", err, problem)
	}
	return nil
}

func (t *trial) checkNoQuietLag(ctx context.Context, role string) error {
	native, err := connectNative()
	if err != nil {
		return err
	}
	defer native.Close()
	if isNative(t.client) {
		request := &tapedeckv1.GetSubscriptionRequest{Subscription: t.names.subscription(t.names.topic(), role)}
		described, err := native.GetSubscription(ctx, request)
		if err != nil {
			return err
		}
		if p := described.GetPartitions()[quietPartition]; p.GetLag() > 0 || p.GetHighWatermark() != quietEnd {
			return fmt.Errorf("the subscription %s has %v", role, p)
		}
		return nil
	}
	described, err := native.GetGroup(ctx, t.names.groupID(role))
	if err != nil {
		return err
	}
	if p := described.GetPartitions()[quietPartition]; p.Lag == nil || p.GetLag() > 0 {
		return fmt.Errorf("the group %s has %v", role, p)
	}
	return t.checkQuietEnd(ctx)
}

func (t *trial) checkQuietEnd(ctx context.Context) error {
	kafka, err := connectFranz()
	if err != nil {
		return err
	}
	defer kafka.Close()
	ends, err := kadm.NewClient(kafka).ListEndOffsets(ctx, t.names.topic())
	if end, _ := ends.Lookup(t.names.topic(), quietPartition); err == nil && end.Offset != quietEnd {
		return fmt.Errorf("ListOffsets returns %+v", end)
	}
	return err
}

// judgeQuiet requires that a group has read the records from first on, and no earlier one since it had committed them.
func judgeQuiet(group string, first int, committed, reads quietReads) error {
	for _, number := range slices.Sorted(maps.Keys(reads)) {
		if again := reads[number] - committed[number]; number < first && again > 0 {
			return fmt.Errorf("group %s read %q %d times after it had committed it", group, record{quietRole, number}, again)
		}
	}
	for number := first; number <= quietEnd; number++ {
		if reads[number] == 0 {
			return fmt.Errorf("group %s never read %q", group, record{quietRole, number})
		}
	}
	return nil
}
