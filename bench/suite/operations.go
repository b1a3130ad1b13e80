package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
	"github.com/tapedeck/tapedeck/client"
)

// Operate implements workload.Operator.
func (t *topic) Operate(ctx context.Context, req *workload.Request, timer workload.Timer) error {
	switch t.spec.Operation {
	case workload.ScriptPublish, workload.ScriptConsume:
		return workload.RunScript(ctx, req, timer, "tapedeck", t.name, t.Cluster.Addresses())
	case workload.Post:
		return postPlainly(ctx, req, timer)
	case workload.Schedule:
		return timer(func() (int, error) { return t.schedule(ctx) })
	case workload.DeadLetter, workload.Redrive:
		return t.rejectAndRedrive(ctx, timer)
	case workload.Seek, workload.Describe:
		return t.callSubscription(ctx, req, timer)
	case workload.Compact:
		return timer(func() (int, error) { return t.spec.Backlog, t.compact(ctx) })
	case workload.Export:
		return t.export(ctx, timer)
	case workload.Create:
		return timeCalls(req, timer, func() error { return t.createAndDelete(ctx) })
	}
	return fmt.Errorf("unknown operation %q", t.spec.Operation)
}

// timeCalls makes one call after the other for the time of a round.
func timeCalls(req *workload.Request, timer workload.Timer, call func() error) error {
	return timer(func() (calls int, err error) {
		err = repeat(1, req.Duration, func() error {
			calls++
			return call()
		})
		return calls, err
	})
}

// schedule schedules messages that are due at once, and waits until they are in the topic.
func (t *topic) schedule(ctx context.Context) (int, error) {
	const callers, calls, perCall = 8, 25, 100
	const total = callers * calls * perCall
	keys := bench.Keys(callers * perCall)
	payload := make([]byte, t.spec.MessageBytes)
	err := workload.Parallel(callers, func(caller int) (err error) {
		var messages []client.ScheduledMessage
		for _, key := range keys[caller*perCall:][:perCall] {
			messages = append(messages, client.ScheduledMessage{Message: &client.Message{Key: key, Payload: payload},
				Delay: time.Millisecond})
		}
		for i := 0; i < calls && err == nil; i++ {
			_, err = t.client.Schedule(ctx, t.name, messages...)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	return total, t.awaitStored(ctx, total)
}

func (t *topic) awaitStored(ctx context.Context, want int) error {
	return poll(ctx, func() error {
		stored, err := t.Stored(ctx)
		if err == nil && stored != int64(want) {
			err = fmt.Errorf("%s has %d messages, want %d", t.name, stored, want)
		}
		return err
	})
}

// poll calls f until it succeeds. Unlike workload.Retry, it is precise enough for a time that counts.
func poll(ctx context.Context, f func() error) error {
	for {
		err := f()
		if err == nil {
			return nil
		}
		if cause := workload.Sleep(ctx, 5*time.Millisecond); cause != nil {
			return errors.Join(err, cause)
		}
	}
}

// rejectAndRedrive turns the backlog into dead letters, and times that or their redrive.
func (t *topic) rejectAndRedrive(ctx context.Context, timer workload.Timer) (err error) {
	dead := &topic{tapedeck: t.tapedeck, name: t.name + "-dead"}
	if _, err := bench.MakeTopic(ctx, t.client, dead.name, 1, nodeCount); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.forceDelete(ctx, dead.name)) }()
	s := &subscription{topic: t, path: t.name + "/work"}
	_, err = t.client.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: t.name, Name: "work",
		Mode: tapedeckv1.Mode_MODE_SHARED, MaxDeliveryAttempts: 5, DeadLetterTopic: dead.name})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close(ctx)) }()
	reject := func() (int, error) { return t.spec.Backlog, s.rejectAll(ctx, dead) }
	if t.spec.Operation == workload.DeadLetter {
		return timer(reject)
	}
	if _, err := reject(); err != nil {
		return err
	}
	s.running.Wait()
	return timer(func() (int, error) {
		result, err := t.client.Redrive(ctx, client.RedriveRequest{Topic: dead.name})
		if err == nil && result.Redriven != t.spec.Backlog {
			err = fmt.Errorf("%d of %d dead letters were redriven", result.Redriven, t.spec.Backlog)
		}
		return result.Redriven, err
	})
}

var errRejected = errors.New("the message is invalid")

// rejectAll returns when the dead-letter topic has the whole backlog, and the subscription has none of it.
func (s *subscription) rejectAll(ctx context.Context, dead *topic) error {
	subscriber, err := s.client.Subscribe(ctx, s.path)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	s.running.Go(func() {
		stop(subscriber.Run(ctx, func(_ context.Context, m *client.Message) error {
			m.Reject(errRejected)
			return nil
		}))
	})
	return errors.Join(dead.awaitStored(ctx, s.spec.Backlog), s.awaitAcks(ctx))
}

// callSubscription times seeks to a time in the backlog, or descriptions of the subscription.
func (t *topic) callSubscription(ctx context.Context, req *workload.Request, timer workload.Timer) error {
	const name = "work"
	path := t.name + "/" + name
	_, err := t.client.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: t.name, Name: name})
	if err != nil {
		return err
	}
	during := timestamppb.New(time.Now().Add(-100 * time.Millisecond))
	err = timeCalls(req, timer, func() (err error) {
		if t.spec.Operation == workload.Describe {
			_, err = t.client.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: path})
		} else {
			_, err = t.client.Seek(ctx, &tapedeckv1.SeekRequest{Subscription: path,
				Target: &tapedeckv1.SeekRequest_Time{Time: during}})
		}
		return err
	})
	return errors.Join(err, t.client.DeleteSubscription(ctx, path))
}

// compact turns compaction on, and waits until it has reached the end of every partition.
func (t *topic) compact(ctx context.Context) error {
	_, err := t.client.UpdateTopic(ctx, &tapedeckv1.UpdateTopicRequest{Topic: t.name, Cleanup: &tapedeckv1.Cleanup{
		Policy: tapedeckv1.CleanupPolicy_CLEANUP_POLICY_COMPACT, MaxCompactionLag: durationpb.New(time.Second),
	}})
	if err != nil {
		return err
	}
	return workload.Retry(ctx, func() error {
		got, err := t.client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: t.name})
		for _, p := range got.GetPartitions() {
			if end := p.GetCompaction().GetCompactedEnd(); end == 0 || end < p.GetHighWatermark() {
				return fmt.Errorf("partition %d is compacted up to offset %d", p.GetPartition(), end)
			}
		}
		return err
	})
}

// export stops a node, and times the export of the topic from its data directory.
func (t *topic) export(ctx context.Context, timer workload.Timer) error {
	node := t.Cluster.Nodes[0]
	if err := node.Stop(); err != nil {
		return err
	}
	err := timer(func() (lines int, err error) {
		cmd := exec.CommandContext(ctx, t.Bin, "export", "--data", node.Data, "--topic", t.name)
		stdout, err := cmd.StdoutPipe()
		if err != nil {
			return 0, err
		}
		if err := cmd.Start(); err != nil {
			return 0, err
		}
		for scanner := bufio.NewScanner(stdout); scanner.Scan(); {
			lines++
		}
		if err := cmd.Wait(); err != nil || lines != t.spec.Backlog {
			return 0, errors.Join(err, fmt.Errorf("%d of %d messages were exported", lines, t.spec.Backlog))
		}
		return lines, nil
	})
	return errors.Join(err, node.Start(ctx))
}

var createdTopics atomic.Int64

// createAndDelete goes through the life of a topic with one subscription.
func (t *topic) createAndDelete(ctx context.Context) error {
	name := fmt.Sprint(t.name, "-", createdTopics.Add(1))
	_, err := t.client.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: name, Partitions: uint32(t.spec.Partitions)})
	if err != nil {
		return err
	}
	_, createErr := t.client.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: name, Name: "work"})
	return errors.Join(createErr, t.forceDelete(ctx, name))
}

// tail is a reader without a subscription.
type tail struct{ *topic }

func (t tail) Consume(ctx, stop context.Context, _ int, handle func([]byte)) error {
	reader, err := t.client.Tail(ctx, &tapedeckv1.TailRequest{Topic: t.name,
		Start: &tapedeckv1.TailRequest_Earliest{Earliest: &emptypb.Empty{}}})
	if err != nil {
		return err
	}
	for m, err := range reader.Messages(stop) {
		if stop.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		handle(m.Payload)
	}
	return nil
}

func (tail) Unacked(context.Context) (int64, error) { return 0, nil } // it has no acks

func (tail) Close(context.Context) error { return nil }
