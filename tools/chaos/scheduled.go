package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// The code in scheduled*.go is the chaos scenario for scheduled messages and redrive, which docs/internals/chaos.md
// describes.

const (
	scheduledTopic        = "timers"
	scheduledPartitions   = 4
	scheduledPayloadBytes = 100
	scheduledBatchSize    = 500
	steadyRate            = 1000 // messages due per second
	scheduledPatience     = time.Minute
	// fullSize is the size from which the scenario takes its time and measures throughput.
	fullSize = 100_000
	minSize  = 5000
)

// scheduledRun is the scenario's state. Messages are numbered by their due time: first a steady rate without
// faults, then the same rate with faults, then a burst. The last hundredth is due the next day.
type scheduledRun struct {
	*harness.Stage
	cluster *harness.Cluster
	client  *client.Client
	metric  scheduledMetric

	count, steady, near int
	full                bool
	start               time.Time // when message 0 is due
	burst               time.Duration
	ids                 []string
	canceled            map[int]bool
	lateness            []time.Duration // by message; 0: not received
	kills               int
}

// scheduledMetric returns the value of a series in a node's metrics.
type scheduledMetric func(ctx context.Context, n *harness.Node, series string) (float64, error)

// runScheduled schedules count messages in random order and checks their release.
func runScheduled(ctx context.Context, s *harness.Stage, nodes, count int, metric scheduledMetric) (err error) {
	if count < minSize || count > model.MaxScheduled {
		return fmt.Errorf("-messages must be between %d and %d", minSize, model.MaxScheduled)
	}
	r := &scheduledRun{Stage: s, metric: metric, count: count, near: count - count/100, steady: steadyRate,
		burst: time.Second / 2, full: count >= fullSize, ids: make([]string, count),
		lateness: make([]time.Duration, count), canceled: map[int]bool{}}
	if r.full {
		r.steady, r.burst = 12*steadyRate, time.Duration(count)*25*time.Microsecond
	}
	if r.cluster, err = s.NewCluster(nodes); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{r.begin, r.fill, r.release, r.redrive, r.restore} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	s.Say("passed: %d messages, %d canceled, %d leaders killed; none early, lost or doubled",
		count, len(r.canceled), r.kills)
	return nil
}

func (r *scheduledRun) connect(ctx context.Context) (err error) {
	if err := r.cluster.Launch(ctx); err != nil {
		return err
	}
	r.client, err = client.New(client.Config{Addresses: r.cluster.Addresses(), CallTimeout: scheduledPatience})
	if err == nil {
		r.Defer(r.client.Close)
	}
	return err
}

func (r *scheduledRun) begin(ctx context.Context) error {
	if err := r.connect(ctx); err != nil {
		return err
	}
	_, err := r.client.CreateTopic(ctx,
		&tapedeckv1.CreateTopicRequest{Name: scheduledTopic, Partitions: scheduledPartitions})
	return err
}

func (r *scheduledRun) due(i int) time.Time {
	steadyFor := time.Duration(min(i, 2*r.steady)) * time.Second / steadyRate
	switch {
	case i < 2*r.steady:
		return r.start.Add(steadyFor)
	case i < r.near:
		return r.start.Add(steadyFor + r.burst*time.Duration(i-2*r.steady)/time.Duration(r.near))
	}
	return r.start.Add(24 * time.Hour)
}

func scheduledMessage(i int) *client.Message {
	payload := make([]byte, scheduledPayloadBytes)
	binary.BigEndian.PutUint64(payload, uint64(i))
	return &client.Message{Key: payload[6:8], Payload: payload}
}

func numberOf(m *client.Message) int { return int(binary.BigEndian.Uint64(m.Payload)) }

// fill schedules the messages, cancels some, and measures what the pending ones cost.
func (r *scheduledRun) fill(ctx context.Context) error {
	before, err := r.throughput(ctx)
	if err != nil {
		return err
	}
	lead := 3 * time.Second
	if r.full {
		lead = 20*time.Second + time.Duration(r.count)*25*time.Microsecond
	}
	r.start = time.Now().Add(lead).Round(0)
	order := r.RNG.Perm(r.count)
	for _, part := range [][]int{order[:r.count/10], order[r.count/10:]} {
		if err := errors.Join(r.schedule(ctx, part), r.reportMemory(ctx)); err != nil {
			return err
		}
	}
	var ids []string
	for i := r.near; i < r.count; i += 5 {
		ids, r.canceled[i] = append(ids, r.ids[i]), true
	}
	for i := 2 * r.steady; r.full && i < r.near && time.Until(r.start) > 0; i += 1000 {
		ids, r.canceled[i] = append(ids, r.ids[i]), true
	}
	if done, err := r.client.CancelScheduled(ctx, scheduledTopic, ids...); err != nil || len(done) != len(ids) {
		return errors.Join(fmt.Errorf("canceled %d of %d messages", len(done), len(ids)), err)
	}
	after, err := r.throughput(ctx)
	if err == nil && r.full {
		r.Say("live throughput: %.0f messages/s without pending messages, %.0f with them (ratio %.2f)",
			before, after, after/before)
	}
	return err
}

// schedule stores messages from several goroutines, and kills the leader when half are stored.
func (r *scheduledRun) schedule(ctx context.Context, numbers []int) error {
	began := time.Now()
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(8)
	for at := 0; at < len(numbers); at += scheduledBatchSize {
		part := numbers[at:min(at+scheduledBatchSize, len(numbers))]
		if at > 0 && at == len(numbers)/2/scheduledBatchSize*scheduledBatchSize {
			workers.Go(func() error { return r.killLeader(ctx, model.StagingName(scheduledTopic)) })
		}
		workers.Go(func() error {
			messages := make([]client.ScheduledMessage, len(part))
			for j, i := range part {
				messages[j] = client.ScheduledMessage{Message: scheduledMessage(i), At: r.due(i)}
			}
			ids, err := r.client.Schedule(ctx, scheduledTopic, messages...)
			for j, id := range ids {
				r.ids[part[j]] = id
			}
			return err
		})
	}
	err := workers.Wait()
	r.Say("scheduled %d messages in %v", len(numbers), time.Since(began).Round(time.Millisecond))
	return err
}

// leader returns a node that leads a partition of a topic.
func (r *scheduledRun) leader(ctx context.Context, name string) (leader *harness.Node, err error) {
	err = r.cluster.Await(ctx, scheduledPatience, func(ctx context.Context) error {
		i := slices.IndexFunc(r.cluster.Nodes, func(n *harness.Node) bool { return r.cluster.LedBy(ctx, name, n.ID) != nil })
		if i < 0 {
			return fmt.Errorf("%s has no leader", name)
		}
		leader = r.cluster.Nodes[i]
		return nil
	})
	return leader, err
}

// killLeader kills and restarts such a node.
func (r *scheduledRun) killLeader(ctx context.Context, name string) error {
	leader, err := r.leader(ctx, name)
	if err != nil {
		return err
	}
	r.kills++
	leader.Kill()
	return leader.Start(ctx)
}

// reportMemory prints each node's resident memory. A restart first frees what the load left
// behind, and makes the leader read the whole staging log.
func (r *scheduledRun) reportMemory(ctx context.Context) error {
	if !r.full {
		return nil
	}
	peak := ""
	for _, n := range r.cluster.Nodes {
		peak += fmt.Sprintf(", %s %s", n.ID, harness.Size(n.Process().Memory("VmHWM")))
	}
	r.Say("peak resident memory so far%s", peak)
	r.cluster.Stop()
	if err := r.cluster.Launch(ctx); err != nil {
		return err
	}
	page, err := r.client.ListScheduled(ctx, &tapedeckv1.ListScheduledRequest{Topic: scheduledTopic, PageSize: 1})
	harness.Sleep(ctx, 3*time.Second)
	text := ""
	for _, n := range r.cluster.Nodes {
		if text += fmt.Sprintf(", %s %s", n.ID, harness.Size(n.Process().Memory("VmRSS"))); r.leads(ctx, n) {
			text += " (leader)"
		}
	}
	r.Say("resident memory after a restart with %d pending%s", page.GetPending(), text)
	if r.Profiles {
		err = errors.Join(err, r.reportLiveHeap(ctx))
	}
	return err
}

// reportLiveHeap prints each node's heap after a garbage collection, which a request for a profile forces.
func (r *scheduledRun) reportLiveHeap(ctx context.Context) error {
	text := ""
	for _, n := range r.cluster.Nodes {
		url := "http://" + n.ProfileAddress() + "/debug/pprof/heap?gc=1"
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		heap, err := r.metric(ctx, n, fmt.Sprintf("go_memstats_heap_alloc_bytes{node=%q}", n.ID))
		if err = errors.Join(err, resp.Body.Close()); err != nil {
			return err
		}
		text += fmt.Sprintf(", %s %.1f MiB", n.ID, heap/(1<<20))
	}
	r.Say("live heap%s", text)
	return nil
}

func (r *scheduledRun) leads(ctx context.Context, n *harness.Node) bool {
	return r.cluster.LedBy(ctx, model.StagingName(scheduledTopic), n.ID) != nil
}

// throughput returns the rate at which one producer publishes to another topic.
func (r *scheduledRun) throughput(ctx context.Context) (float64, error) {
	const warmUp, measured = time.Second, 5 * time.Second
	if !r.full {
		return 0, nil
	}
	live := &tapedeckv1.CreateTopicRequest{Name: "live", Partitions: scheduledPartitions}
	if _, err := r.client.CreateTopic(ctx, live); err != nil {
		return 0, err
	}
	p, err := r.client.NewProducer(ctx, "live")
	if err != nil {
		return 0, err
	}
	var acked atomic.Int64
	began := time.Now()
	count := func(_ client.Result, err error) {
		if since := time.Since(began); err == nil && since >= warmUp && since < warmUp+measured {
			acked.Add(1)
		}
	}
	for i := 0; err == nil && (i%256 != 0 || time.Since(began) < warmUp+measured); i++ {
		err = p.PublishAsync(ctx, scheduledMessage(i), count)
	}
	if err = errors.Join(err, p.Close(ctx)); err == nil {
		_, err = r.client.DeleteTopic(ctx, &tapedeckv1.DeleteTopicRequest{Topic: "live"})
	}
	return float64(acked.Load()) / measured.Seconds(), err
}
