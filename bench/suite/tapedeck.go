package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
	"github.com/tapedeck/tapedeck/client"
)

const nodeCount = workload.Replicas

// tapedeck runs workloads against a Tapedeck cluster with the Go client.
type tapedeck struct {
	*workload.Nodes
	client    *client.Client
	generated []tapedeckv1connect.PubSubServiceClient
	runner    workload.Runner
}

// startTapedeck starts a cluster in dir and connects to it.
func startTapedeck(ctx context.Context, binary, dir string, secured bool) (*tapedeck, error) {
	n, err := workload.StartNodes(ctx, workload.NodesConfig{Binary: binary, Dir: dir, Secured: secured})
	if err != nil {
		return nil, err
	}
	b := &tapedeck{Nodes: n}
	b.generated = b.generatedClients()
	b.runner = workload.Runner{Broker: b, Profile: n.Profile, Counters: n.Counters}
	if b.client, err = b.newClient(); err != nil {
		n.Close()
		return nil, err
	}
	n.Defer(b.client.Close)
	return b, nil
}

func (b *tapedeck) newClient() (*client.Client, error) {
	return client.New(b.Cluster.Security.LoadConfig(b.Cluster.Addresses()...))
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
	return fresh.idle(ctx, req)
}

// run handles a request. Workloads that only Tapedeck runs use the generators of package bench.
func (b *tapedeck) run(ctx context.Context, req *workload.Request) (_ *bench.Result, err error) {
	s := req.Spec
	if s == nil || s.Generic() {
		return b.runner.Run(ctx, req)
	}
	if s.Kind == workload.Idle {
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
			Kill:    func(_ context.Context, id string) error { b.Cluster.Node(id).Kill(); return nil },
			Restore: func(ctx context.Context, id string) error { return b.Cluster.Node(id).Start(ctx) },
		}.Run(ctx, b.client)
	case workload.Zipf:
		load.Zipf = 1.2
	}
	waitForProfile := b.Profile(ctx, req)
	result, err := bench.Publish(ctx, b.client, load, meter)
	return result, errors.Join(err, waitForProfile())
}

func (b *tapedeck) deleteTopic(ctx context.Context, name string) error {
	if err := b.forceDelete(ctx, name); err != nil {
		return err
	}
	return workload.AwaitNoSegments(ctx, b.Dir)
}

func (b *tapedeck) forceDelete(ctx context.Context, topic string) error {
	_, err := b.client.DeleteTopic(ctx, &tapedeckv1.DeleteTopicRequest{Topic: topic, Force: true})
	return err
}

type topic struct {
	*tapedeck
	name      string
	spec      *workload.Spec
	producers []*client.Producer
	clients   []*client.Client // of a fleet's producers and consumer
	slots     []*slot          // filled on first use
	hasIDs    bool
	isTuned   bool
}

// slot avoids allocations per message.
type slot struct {
	message client.Message
	id      *string // message.ID
	done    func(client.Result, error)
}

func (b *tapedeck) CreateTopic(ctx context.Context, name string, req *workload.Request) (workload.Topic, error) {
	s := req.Spec
	if _, err := bench.MakeTopic(ctx, b.client, name, uint32(s.Partitions), nodeCount); err != nil {
		return nil, err
	}
	t := &topic{tapedeck: b, name: name, spec: s, slots: make([]*slot, s.Window)}
	t.hasIDs = s.IDs && req.System != workload.WithoutIDs
	t.isTuned = s.Interface == "" || req.System == workload.Tuned
	for range s.ProducersPerTopic() {
		if err := t.addProducer(ctx); err != nil {
			return nil, errors.Join(err, t.Delete(ctx))
		}
	}
	if req.System == workload.BatchAPI {
		return newBatchTopic(t), nil
	}
	send := map[string]sender{
		workload.GoPublish: t.publishAndWait, workload.JSONHTTP: t.publishJSON, workload.Protobuf: t.publishProtobuf,
	}[s.Interface]
	if send != nil && s.Backlog == 0 {
		return newCallerTopic(ctx, t, send), b.awaitLeaders(ctx, name)
	}
	return t, nil
}

// connect returns the client for a new producer or consumer. Those of a fleet share no connections.
func (t *topic) connect() (*client.Client, error) {
	if t.spec.Kind != workload.Fleet {
		return t.client, nil
	}
	c, err := t.newClient()
	if err == nil {
		t.clients = append(t.clients, c)
	}
	return c, err
}

func (t *topic) addProducer(ctx context.Context) error {
	s := t.spec
	opts := []client.ProducerOption{client.WithPendingLimits(2*s.Window*(s.MessageBytes+256), 2*s.Window)}
	switch {
	case !t.isTuned:
		opts = nil
	case s.Kind == workload.Fleet:
		opts = append(opts, client.WithLinger(s.Linger))
	case s.Rate == 0 && s.Window > 1:
		opts = append(opts, client.WithLinger(-1)) // for the client of 0.7.0, which lingers by default
	}
	c, err := t.connect()
	if err != nil {
		return err
	}
	producer, err := c.NewProducer(context.WithoutCancel(ctx), t.name, opts...)
	if err == nil {
		t.producers = append(t.producers, producer)
	}
	return err
}

func (t *topic) slotOf(m *workload.Message) *slot {
	if t.slots[m.Slot] == nil {
		t.slots[m.Slot] = &slot{done: func(_ client.Result, err error) { m.Done(err) }}
	}
	return t.slots[m.Slot]
}

var filterAttributes = map[bool]map[string]string{true: {"match": "true"}, false: {"match": "false"}}

func (t *topic) Publish(ctx context.Context, m *workload.Message) error {
	s := t.slotOf(m)
	s.message.Key, s.message.Payload = m.Key, m.Payload
	if t.spec.Filter {
		s.message.Attributes = filterAttributes[workload.Matches(m.Sequence)]
	}
	if t.hasIDs {
		if s.id == nil { // by name, because the suite also compiles with the client of release 0.7.0
			s.id = reflect.ValueOf(&s.message).Elem().FieldByName("ID").Addr().Interface().(*string)
		}
		*s.id = workload.IDOf(m)
	}
	return t.producers[t.spec.ProducerOf(m)].PublishAsync(ctx, &s.message, s.done)
}

func (t *topic) Stored(ctx context.Context) (sum int64, err error) {
	got, err := t.client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: t.name})
	for _, p := range got.GetPartitions() {
		sum += int64(p.GetHighWatermark())
	}
	return sum, err
}

func (t *topic) Delete(ctx context.Context) error {
	err := workload.Parallel(len(t.producers), func(i int) error { return t.producers[i].Close(ctx) })
	for _, c := range t.clients {
		c.Close()
	}
	return errors.Join(err, t.deleteTopic(ctx, t.name))
}

type subscription struct {
	*topic
	consumer *client.Client
	path     string
	run      func(stop context.Context, subscriber *client.Subscriber, handle func([]byte)) error

	running sync.WaitGroup
	acked   sync.Once
}

func (t *topic) Subscribe(ctx context.Context, name string) (workload.Subscription, error) {
	if t.spec.Interface == workload.GoTail {
		return tail{t}, nil
	}
	req := &tapedeckv1.CreateSubscriptionRequest{Topic: t.name, Name: name}
	if t.spec.Shared {
		req.Mode, req.KeyOrdered = tapedeckv1.Mode_MODE_SHARED, t.spec.OrderedKeys > 0
	} else if t.isTuned && t.spec.Buffer > 10_000 { // the default limit would leave the buffer unused
		req.MaxInFlightPerMember = uint32(2 * t.spec.Buffer)
	}
	if t.spec.Filter {
		req.Filter = `attributes.match == "true"`
	}
	consumer, err := t.connect()
	if err == nil {
		_, err = t.client.CreateSubscription(ctx, req)
	}
	return &subscription{topic: t, consumer: consumer, path: t.name + "/" + name, run: runPerMessage}, err
}

func runPerMessage(stop context.Context, subscriber *client.Subscriber, handle func([]byte)) error {
	return subscriber.Run(stop, func(_ context.Context, m *client.Message) error {
		handle(m.Payload)
		return nil
	})
}

func (s *subscription) Consume(ctx, stop context.Context, worker int, handle func([]byte)) error {
	switch s.spec.Interface {
	case workload.JSONHTTP:
		return s.pullJSON(ctx, stop, worker, handle)
	case workload.Protobuf:
		return s.pullProtobuf(ctx, stop, worker, handle)
	case workload.Push:
		return s.servePush(ctx, stop, handle)
	}
	var opts []client.SubscriberOption
	if s.isTuned {
		opts = append(opts, client.WithBuffer(s.spec.Buffer))
	}
	subscriber, err := s.consumer.Subscribe(ctx, s.path, opts...)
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
		if s.spec.Kind != workload.Fleet { // its acks are not timed, and are checked later
			s.acked.Do(func() { err = s.awaitAcks(ctx) })
		}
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
