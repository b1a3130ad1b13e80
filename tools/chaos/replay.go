package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/emptypb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// replayLog records what the handlers of one subscription received. The history has only pulls and acks, so
// it cannot show a message that the client library received and then dropped.
type replayLog struct {
	subscription string

	mu          sync.Mutex
	generations map[place]uint64 // the newest in which each message was handled
}

func (r *replayLog) record(subscription string, m *client.Message) {
	if subscription != r.subscription {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	at := place{m.Partition, m.Offset}
	r.generations[at] = max(r.generations[at], m.Generation)
}

// count returns how many of the messages below the ends were handled in a generation or later, and how many not.
func (r *replayLog) count(generation uint64, ends map[uint32]uint64) (handled, missing int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for partition, end := range ends {
		for offset := range end {
			if r.generations[place{partition, offset}] >= generation {
				handled++
			} else {
				missing++
			}
		}
	}
	return handled, missing
}

// replay seeks a subscription back to the start under load, and kills a node during the replay. It does so once
// for each node, to hit the leaders of the partitions and of the coordinator.
func (s *stage) replay(ctx context.Context) error {
	c, err := s.NewCluster(s.nodes)
	if err != nil {
		return err
	}
	log := &replayLog{subscription: subscriptions[0], generations: map[place]uint64{}}
	cfg := s.steady(s.nodes, 2)
	cfg.onMessage = log.record
	n, err := s.begin(ctx, c, cfg)
	if err != nil {
		return err
	}
	harness.Sleep(ctx, time.Second)
	for _, victim := range c.Nodes {
		if err := n.replayOnce(ctx, log, victim); err != nil {
			return err
		}
	}
	return n.end(ctx)
}

func (n *nemesis) replayOnce(ctx context.Context, log *replayLog, victim *harness.Node) error {
	admin := n.l.newClient(false, n.c.Addresses()...)
	defer admin.Close()
	var before map[uint32]uint64
	err := n.c.Await(ctx, time.Minute, func(ctx context.Context) (err error) {
		before, err = cursorsOf(ctx, admin, log.subscription)
		return err
	})
	if err != nil {
		return err
	}
	seek, err := admin.Seek(ctx, &tapedeckv1.SeekRequest{Subscription: log.subscription,
		Target: &tapedeckv1.SeekRequest_Earliest{Earliest: &emptypb.Empty{}}})
	if err != nil {
		return fmt.Errorf("seek %s: %w", log.subscription, err)
	}

	// Await polls too slowly for this: the node has to die between the first and the last replayed message.
	handled, pending := 0, 0
	for deadline := time.Now().Add(time.Minute); handled == 0; {
		if time.Now().After(deadline) || !harness.Sleep(ctx, time.Millisecond) {
			return fmt.Errorf("%s delivers nothing after the seek", log.subscription)
		}
		handled, pending = log.count(seek.GetGeneration(), before)
	}
	n.counts["kill"]++
	n.crash(ctx, victim)

	var after map[uint32]uint64
	err = n.c.Await(ctx, time.Minute, func(ctx context.Context) (err error) {
		after, err = cursorsOf(ctx, admin, log.subscription)
		for partition, cursor := range after {
			if cursor <= before[partition] {
				return fmt.Errorf("the replay of partition %d is at offset %d of %d", partition, cursor, before[partition])
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	handled, missing := log.count(seek.GetGeneration(), after)
	n.Say("replay: %d messages acknowledged since the seek, %d of them not delivered; %d were pending before the kill",
		handled+missing, missing, pending)
	if missing > 0 {
		return fmt.Errorf("the cursors of %s passed %d messages that no handler got after the seek",
			log.subscription, missing)
	}
	return n.restore(ctx, victim)
}

func cursorsOf(ctx context.Context, c *client.Client, subscription string) (map[uint32]uint64, error) {
	state, err := c.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: subscription})
	if err != nil {
		return nil, err
	}
	cursors := map[uint32]uint64{}
	for _, p := range state.GetPartitions() {
		cursors[p.GetPartition()] = p.GetCursor()
	}
	return cursors, nil
}
