package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// release reads the topic while the messages come due, and kills leaders after the first phase.
func (r *scheduledRun) release(ctx context.Context) error {
	behind := time.Since(r.start)
	reading, stop := context.WithCancel(ctx)
	defer stop()
	readers, reading := errgroup.WithContext(reading)
	var next [scheduledPartitions]uint64
	var mu sync.Mutex
	check := func(m *client.Message) error {
		mu.Lock()
		defer mu.Unlock()
		return r.check(m)
	}
	for p := range uint32(scheduledPartitions) {
		req := client.FetchRequest{Topic: scheduledTopic, Partition: p, Wait: time.Second}
		readers.Go(func() error { return r.read(reading, req, &next[p], check) })
	}
	err := r.killDuringRelease(reading)
	if stop(); errors.Is(readers.Wait(), context.Canceled) && err == nil {
		for p := range uint32(scheduledPartitions) {
			err = errors.Join(err, r.read(ctx, client.FetchRequest{Topic: scheduledTopic, Partition: p}, &next[p], check))
		}
	} else if failure := readers.Wait(); !errors.Is(failure, context.Canceled) {
		return failure
	}
	for i := 0; i < r.near && err == nil; i++ {
		if r.lateness[i] == 0 && !r.canceled[i] {
			err = fmt.Errorf("message %d (%s) was lost", i, r.ids[i])
		}
	}
	if err != nil {
		return err
	}
	if behind > 0 {
		r.Say("lateness is not reported: the steps before the release took %v too long", behind.Round(time.Millisecond))
		return nil
	}
	r.reportLateness(fmt.Sprintf("at %d/s", steadyRate), 0, r.steady)
	r.reportLateness(fmt.Sprintf("at %d/s with leaders killed", steadyRate), r.steady, 2*r.steady)
	r.reportLateness(fmt.Sprintf("at %.0f/s with leaders killed", float64(r.near)/r.burst.Seconds()), 2*r.steady, r.near)
	return nil
}

// killDuringRelease returns once only the next day's messages are pending.
func (r *scheduledRun) killDuringRelease(ctx context.Context) error {
	harness.Sleep(ctx, time.Until(r.due(r.steady+steadyRate/2)))
	for i := 0; i == 0 || time.Now().Before(r.due(r.near-1)); i++ {
		next := time.Now().Add(6 * time.Second)
		if err := r.killLeader(ctx, []string{model.StagingName(scheduledTopic), scheduledTopic}[i%2]); err != nil {
			return err
		}
		harness.Sleep(ctx, min(time.Until(next), time.Until(r.due(r.near-1))))
	}
	err := r.cluster.Await(ctx, 3*scheduledPatience, func(ctx context.Context) error {
		page, err := r.client.ListScheduled(ctx, &tapedeckv1.ListScheduledRequest{Topic: scheduledTopic, PageSize: 1})
		if err == nil && page.GetPending() > uint64(len(r.distant())) {
			err = fmt.Errorf("%d messages are pending; problem: %q", page.GetPending(), page.GetProblem())
		}
		return err
	})
	if err != nil {
		return err
	}
	// A new message follows the last transfer, so the topic is complete when that one has left too.
	return r.awaitMarker(ctx)
}

// awaitMarker schedules an empty message for now and waits until it is in partition 0.
func (r *scheduledRun) awaitMarker(ctx context.Context) error {
	t, err := r.client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: scheduledTopic})
	if err != nil {
		return err
	}
	ids, err := r.client.Schedule(ctx, scheduledTopic,
		client.ScheduledMessage{Message: &client.Message{}, Partition: new(uint32(0))})
	if err != nil {
		return err
	}
	offset := t.GetPartitions()[0].GetHighWatermark()
	return r.cluster.Await(ctx, scheduledPatience, func(ctx context.Context) error {
		got, err := r.client.Fetch(ctx, client.FetchRequest{Topic: scheduledTopic, Offset: offset, Wait: time.Second})
		if err != nil || slices.ContainsFunc(got.Messages, isMarker) {
			return err
		}
		offset = got.Next
		return fmt.Errorf("message %s was not released", ids[0])
	})
}

func isMarker(m *client.Message) bool { return len(m.Payload) == 0 }

// read checks a partition's messages from *next on. Without a wait, it stops at the end of the log.
func (r *scheduledRun) read(ctx context.Context, req client.FetchRequest, next *uint64,
	check func(*client.Message) error) error {
	for {
		req.Offset = *next
		got, err := r.client.Fetch(ctx, req)
		if ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil || req.Wait == 0 && len(got.Messages) == 0 {
			return err
		}
		for _, m := range slices.DeleteFunc(got.Messages, isMarker) {
			if err := check(m); err != nil {
				return err
			}
		}
		*next = got.Next
	}
}

func (r *scheduledRun) check(m *client.Message) error {
	i := numberOf(m)
	switch {
	case r.lateness[i] != 0:
		return fmt.Errorf("message %d (%s) was released twice", i, r.ids[i])
	case r.canceled[i]:
		return fmt.Errorf("message %d (%s) was released although it was canceled", i, r.ids[i])
	case m.AppendTime.Before(r.due(i)) || time.Now().Before(r.due(i)):
		return fmt.Errorf("message %d (%s) was appended at %v, but is due at %v", i, r.ids[i], m.AppendTime, r.due(i))
	case m.Partition != client.PartitionFor(m.Key, scheduledPartitions, tapedeckv1.KeyHash_KEY_HASH_MURMUR2):
		return fmt.Errorf("message %d (%s) is in partition %d, which is not its key's", i, r.ids[i], m.Partition)
	}
	r.lateness[i] = max(1, time.Since(r.due(i)))
	return nil
}

func (r *scheduledRun) reportLateness(phase string, from, to int) {
	times := slices.Clone(r.lateness[from:to])
	round := func(p int) time.Duration { return harness.Percentile(times, p).Round(time.Millisecond) }
	r.Say("lateness %s: p50 %v, p99 %v, max %v", phase, round(50), round(99), slices.Max(times).Round(time.Millisecond))
}

// distant returns the IDs of the next day's messages that are not canceled, with their numbers.
func (r *scheduledRun) distant() map[string]int {
	ids := map[string]int{}
	for i := r.near; i < r.count; i++ {
		if !r.canceled[i] {
			ids[r.ids[i]] = i
		}
	}
	return ids
}
