package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/harness"
)

const nodeCount = workload.Replicas

// tapedeck runs workloads against a Tapedeck cluster with the Go client.
type tapedeck struct {
	*harness.Stage
	cluster *harness.Cluster
	pprof   []string // the addresses of the nodes' profiles
	client  *client.Client
	runner  workload.Runner
}

// startTapedeck starts a cluster in dir and connects to it.
func startTapedeck(ctx context.Context, binary, dir string, secured bool) (_ *tapedeck, err error) {
	b := &tapedeck{Stage: harness.New(binary, dir, rand.Uint64())}
	defer func() {
		if err != nil {
			b.Close()
		}
	}()
	b.Secured, b.runner = secured, workload.Runner{Broker: b, Profile: b.profile, NodeAllocations: b.allocations}
	if b.cluster, err = b.NewCluster(nodeCount); err != nil {
		return nil, err
	}
	b.pprof, err = workload.FreeAddresses(nodeCount)
	for i, address := range b.pprof {
		b.cluster.Nodes[i].Flags = []string{"--pprof", address}
	}
	if err := errors.Join(err, os.MkdirAll(dir, 0o777), b.cluster.Start(ctx)); err != nil {
		return nil, err
	}
	if b.client, err = client.New(b.cluster.Security.LoadConfig(b.cluster.Addresses()...)); err == nil {
		b.Defer(b.client.Close)
	}
	return b, err
}

// serveTapedeck is the driver process for a Tapedeck binary.
func serveTapedeck(binary, dir string, secured bool) error {
	bench.HoldGarbage()
	ctx := context.Background()
	b, err := startTapedeck(ctx, binary, dir, secured)
	if err != nil {
		return err
	}
	defer b.Close()
	if err := b.runner.WarmUp(ctx); err != nil {
		return err
	}
	return workload.Serve(b, "", b.run)
}

// runFresh runs a workload that measures memory, on nodes that have done nothing else.
func (b *tapedeck) runFresh(ctx context.Context, req *workload.Request) (*bench.Result, error) {
	dir := filepath.Join(b.Dir, "fresh")
	defer func() { _ = os.RemoveAll(dir) }()
	fresh, err := startTapedeck(ctx, b.Bin, dir, false)
	if err != nil {
		return nil, err
	}
	defer fresh.Close()
	if req.Spec.Kind == workload.Idle {
		return fresh.idle(ctx, req)
	}
	drain := *req.Spec
	drain.Kind = workload.Consume
	r, err := fresh.runner.Run(ctx, &workload.Request{Spec: &drain})
	if err != nil {
		return nil, err
	}
	peak, err := fresh.memory("VmHWM")
	r.Notes = append(r.Notes, fmt.Sprintf("the nodes used %.2f core-seconds and at most %.0f MiB",
		r.Median.NodesCPU, peak/(1<<20)))
	return r, err
}

func (b *tapedeck) PIDs() (pids []int) {
	for _, n := range b.cluster.Nodes {
		if p := n.Process(); p.Alive() {
			pids = append(pids, p.Cmd.Process.Pid)
		}
	}
	return pids
}

// run handles a request. Workloads that only Tapedeck runs use the generators of package bench.
func (b *tapedeck) run(ctx context.Context, req *workload.Request) (_ *bench.Result, err error) {
	s := req.Spec
	if s == nil || s.Generic() {
		return b.runner.Run(ctx, req)
	}
	if s.Kind == workload.Idle || s.Kind == workload.Queue {
		return b.runFresh(ctx, req)
	}
	load := bench.Load{Topic: "bench-" + s.Name, Partitions: uint32(s.Partitions), Replicas: nodeCount,
		MessageBytes: s.MessageBytes, Window: s.Window, Rate: s.Rate, Linger: -1, Keys: workload.Keys,
		Warmup: req.Warmup, Duration: req.Duration, Rounds: req.Rounds}
	defer func() { err = errors.Join(err, b.deleteTopic(ctx, load.Topic)) }()
	meter := bench.ProcessMeter(b.PIDs)
	switch s.Kind {
	case workload.Behind:
		return bench.Behind(ctx, b.client, load, int64(s.Backlog), meter)
	case workload.Failover:
		return bench.Failover{Load: load, Times: req.Rounds, Settle: 1500 * time.Millisecond,
			Kill:    func(_ context.Context, id string) error { b.cluster.Node(id).Kill(); return nil },
			Restore: func(ctx context.Context, id string) error { return b.cluster.Node(id).Start(ctx) },
		}.Run(ctx, b.client)
	case workload.Zipf:
		load.Zipf = 1.2
	case workload.Publishers:
		load.Publishers, load.Producers = 100, 4
	}
	waitForProfile := b.profile(ctx, req)
	result, err := bench.Publish(ctx, b.client, load, meter)
	return result, errors.Join(err, waitForProfile())
}

func (b *tapedeck) deleteTopic(ctx context.Context, name string) error {
	bench.RemoveTopic(ctx, b.client, name)
	return workload.AwaitNoSegments(ctx, b.Dir)
}

type topic struct {
	*tapedeck
	name     string
	spec     *workload.Spec
	producer *client.Producer
	slots    []slot
}

// slot avoids allocations per message.
type slot struct {
	message client.Message
	done    func(client.Result, error)
}

func (b *tapedeck) CreateTopic(ctx context.Context, name string, req *workload.Request) (workload.Topic, error) {
	s := req.Spec
	if _, err := bench.MakeTopic(ctx, b.client, name, uint32(s.Partitions), nodeCount); err != nil {
		return nil, err
	}
	opts := []client.ProducerOption{client.WithPendingLimits(2*s.Window*(s.MessageBytes+256), 2*s.Window)}
	if s.Rate == 0 && s.Window > 1 {
		opts = append(opts, client.WithLinger(-1))
	}
	producer, err := b.client.NewProducer(context.WithoutCancel(ctx), name, opts...)
	if err != nil {
		return nil, err
	}
	t := &topic{tapedeck: b, name: name, spec: s, producer: producer, slots: make([]slot, s.Window)}
	if req.System == workload.BatchAPI {
		return newBatchTopic(t), nil
	}
	if s.Connect {
		return newConnectTopic(ctx, t), b.awaitLeaders(ctx, name)
	}
	return t, nil
}

var filterAttributes = map[bool]map[string]string{true: {"match": "true"}, false: {"match": "false"}}

func (t *topic) Publish(ctx context.Context, m *workload.Message) error {
	s := &t.slots[m.Slot]
	if s.done == nil {
		s.done = func(_ client.Result, err error) { m.Done(err) }
	}
	s.message.Key, s.message.Payload = m.Key, m.Payload
	if t.spec.Filter {
		s.message.Attributes = filterAttributes[workload.Matches(m.Sequence)]
	}
	return t.producer.PublishAsync(ctx, &s.message, s.done)
}

func (t *topic) Stored(ctx context.Context) (sum int64, err error) {
	got, err := t.client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: t.name})
	for _, p := range got.GetPartitions() {
		sum += int64(p.GetHighWatermark())
	}
	return sum, err
}

func (t *topic) Delete(ctx context.Context) error {
	return errors.Join(t.producer.Close(ctx), t.deleteTopic(ctx, t.name))
}

type subscription struct {
	*topic
	path string
	run  func(stop context.Context, subscriber *client.Subscriber, handle func([]byte)) error

	running sync.WaitGroup
	acked   sync.Once
}

func (t *topic) Subscribe(ctx context.Context, name string) (workload.Subscription, error) {
	req := &tapedeckv1.CreateSubscriptionRequest{Topic: t.name, Name: name}
	if t.spec.Shared {
		req.Mode, req.KeyOrdered = tapedeckv1.Mode_MODE_SHARED, t.spec.OrderedKeys > 0
	} else if t.spec.Buffer > 10_000 { // the default limit would leave the buffer unused
		req.MaxInFlightPerMember = uint32(2 * t.spec.Buffer)
	}
	if t.spec.Filter {
		req.Filter = `attributes.match == "true"`
	}
	_, err := t.client.CreateSubscription(ctx, req)
	return &subscription{topic: t, path: t.name + "/" + name, run: runPerMessage}, err
}

func runPerMessage(stop context.Context, subscriber *client.Subscriber, handle func([]byte)) error {
	return subscriber.Run(stop, func(_ context.Context, m *client.Message) error {
		handle(m.Payload)
		return nil
	})
}

func (s *subscription) Consume(ctx, stop context.Context, _ int, handle func([]byte)) error {
	subscriber, err := s.client.Subscribe(ctx, s.path, client.WithBuffer(s.spec.Buffer))
	if err != nil {
		return err
	}
	failed := make(chan error, 1)
	s.running.Go(func() {
		if err := s.run(stop, subscriber, handle); err != nil {
			failed <- err
		}
	})
	select {
	case err = <-failed:
	case <-stop.Done(): // Run also leaves the subscription, which is not timed for any system.
		s.acked.Do(func() { err = s.awaitAcks(ctx) })
	}
	return err
}

// awaitAcks polls often, because its time counts. Other clients return from their last ack directly.
func (s *subscription) awaitAcks(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		n, err := s.Unacked(ctx)
		if err == nil && n == 0 {
			return nil
		}
		if cause := workload.Sleep(ctx, 200*time.Microsecond); cause != nil {
			return errors.Join(err, fmt.Errorf("%d messages are unacknowledged: %w", n, cause))
		}
	}
}

func (s *subscription) Unacked(ctx context.Context) (int64, error) {
	got, err := s.client.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: s.path})
	for _, p := range got.GetPartitions() {
		if p.GetError() != nil {
			return 0, fmt.Errorf("partition %d: %s", p.GetPartition(), p.GetError().GetMessage())
		}
	}
	return int64(got.GetLag()), err
}

func (s *subscription) Close(ctx context.Context) error {
	s.running.Wait()
	return s.client.DeleteSubscription(ctx, s.path)
}
