package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// serveNATS is the driver process for one fsync policy.
func serveNATS(sync, dir string) error {
	c := &cluster{dir: dir, sync: sync}
	defer c.Stop()
	if err := c.start(); err != nil {
		return err
	}
	r := &workload.Runner{Broker: c}
	if err := r.WarmUp(context.Background()); err != nil {
		return err
	}
	return workload.Serve(c, "", r.Run)
}

// natsTopic has one stream per partition. A consumer reads only one stream, so workloads
// with consumers or scripts use one.
type natsTopic struct {
	cluster *cluster
	spec    *workload.Spec
	name    string
	streams []*natsStream
	sent    int
}

type natsStream struct {
	js             jetstream.JetStream // connected to the stream's leader
	name           string
	matching, rest string // subjects
	pending        chan natsPublish
}

type natsPublish struct {
	future jetstream.PubAckFuture
	done   func(error)
}

// connectToLeader calls the idempotent create until it reports a leader, and returns a connection
// to that node, which saves a hop per message.
func (c *cluster) connectToLeader(ctx context.Context,
	create func(context.Context, jetstream.JetStream) (*jetstream.ClusterInfo, error),
) (js jetstream.JetStream, err error) {
	node := 0
	err = workload.Retry(ctx, func() (err error) {
		conn, err := nats.Connect(c.urls[node])
		if err != nil {
			return err
		}
		defer func() {
			if err != nil {
				conn.Close()
			}
		}()
		js, err = jetstream.New(conn, jetstream.WithPublishAsyncMaxPending(1<<20)) // the generator limits the window
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		info, err := create(ctx, js)
		if err != nil || info != nil && info.Leader == conn.ConnectedServerName() {
			return err
		}
		node = (node + 1) % len(c.urls)
		return errors.New("not connected to the leader")
	})
	return js, err
}

func (c *cluster) CreateTopic(ctx context.Context, name string, req *workload.Request) (workload.Topic, error) {
	t := &natsTopic{cluster: c, spec: req.Spec, name: name, streams: make([]*natsStream, req.Spec.Partitions)}
	if req.Spec.Subscriptions > 0 || req.Spec.Kind == workload.Operation {
		t.streams = t.streams[:1]
	}
	return t, workload.Parallel(len(t.streams), func(i int) (err error) {
		s := &natsStream{name: fmt.Sprint(name, "-", i), pending: make(chan natsPublish, req.Spec.Window)}
		s.matching, s.rest, t.streams[i] = s.name+".match", s.name+".rest", s
		s.js, err = c.connectToLeader(ctx, func(ctx context.Context, js jetstream.JetStream) (*jetstream.ClusterInfo, error) {
			stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: s.name, Subjects: []string{s.matching, s.rest},
				Replicas: workload.Replicas, Storage: jetstream.FileStorage})
			if err != nil {
				return nil, err
			}
			return stream.CachedInfo().Cluster, nil
		})
		if err == nil {
			go s.awaitAcks(ctx)
		}
		return err
	})
}

func (s *natsStream) awaitAcks(ctx context.Context) {
	for p := range s.pending {
		select {
		case <-p.future.Ok():
			p.done(nil)
		case err := <-p.future.Err():
			p.done(err)
		case <-ctx.Done():
			return
		}
	}
}

func (t *natsTopic) Publish(_ context.Context, m *workload.Message) error {
	t.sent++
	s := t.streams[t.sent%len(t.streams)]
	subject := s.rest
	if t.spec.Filter && workload.Matches(m.Sequence) {
		subject = s.matching
	}
	var options []jetstream.PublishOpt
	if t.spec.IDs {
		options = append(options, jetstream.WithMsgID(workload.IDOf(m))) // the header Nats-Msg-Id
	}
	future, err := s.js.PublishAsync(subject, m.Payload, options...)
	if err == nil {
		s.pending <- natsPublish{future, m.Done}
	}
	return err
}

// Operate implements workload.Operator for nats.js.
func (t *natsTopic) Operate(ctx context.Context, req *workload.Request, timer workload.Timer) error {
	stream := t.streams[0]
	return workload.RunScript(ctx, req, timer, "nats", stream.name, []string{stream.js.Conn().ConnectedAddr()})
}

func (t *natsTopic) Stored(ctx context.Context) (sum int64, err error) {
	for _, s := range t.streams {
		stream, err := s.js.Stream(ctx, s.name)
		if err != nil {
			return 0, err
		}
		sum += int64(stream.CachedInfo().State.Msgs)
	}
	return sum, nil
}

func (t *natsTopic) Delete(ctx context.Context) error {
	err := workload.Parallel(len(t.streams), func(i int) error {
		s := t.streams[i]
		defer s.js.Conn().Close()
		close(s.pending)
		return s.js.DeleteStream(ctx, s.name)
	})
	files := filepath.Join(t.cluster.dir, "*", "jetstream", "*", "streams", "*"+t.name+"*", "msgs", "*.blk")
	return errors.Join(err, workload.AwaitNoMatch(ctx, files))
}

// natsSubscription is a durable, replicated pull consumer.
type natsSubscription struct {
	spec     *workload.Spec
	js       jetstream.JetStream
	consumer jetstream.Consumer
}

func (t *natsTopic) Subscribe(ctx context.Context, name string) (_ workload.Subscription, err error) {
	config := jetstream.ConsumerConfig{Durable: name, AckPolicy: jetstream.AckAllPolicy,
		MaxAckPending: max(20_000, t.spec.Workers*t.spec.Buffer)}
	if t.spec.Shared {
		config.AckPolicy = jetstream.AckExplicitPolicy
	}
	if t.spec.Filter {
		config.FilterSubject = t.streams[0].matching
	}
	s := &natsSubscription{spec: t.spec}
	create := func(ctx context.Context, js jetstream.JetStream) (_ *jetstream.ClusterInfo, err error) {
		if s.consumer, err = js.CreateConsumer(ctx, t.streams[0].name, config); err != nil {
			return nil, err
		}
		return s.consumer.CachedInfo().Cluster, nil
	}
	s.js, err = t.cluster.connectToLeader(ctx, create)
	return s, err
}

// cumulativeAckStride is the number of messages per ack of an ordered consumer.
const cumulativeAckStride = 2000

func (s *natsSubscription) Consume(ctx, stop context.Context, _ int, handle func([]byte)) error {
	var mu sync.Mutex
	var last jetstream.Msg
	var received int
	running, err := s.consumer.Consume(func(m jetstream.Msg) {
		mu.Lock()
		defer mu.Unlock()
		handle(m.Data())
		if last, received = m, received+1; s.spec.Shared || received%cumulativeAckStride == 0 {
			_ = m.Ack() // Unacked detects a lost ack
		}
	}, jetstream.PullMaxMessages(s.spec.Buffer))
	if err != nil {
		return err
	}
	<-stop.Done()
	running.Stop()
	mu.Lock()
	defer mu.Unlock()
	if last != nil { // acks are processed in order, so the response confirms the earlier ones
		_, err = s.js.Conn().RequestWithContext(ctx, last.Reply(), []byte("+ACK"))
	}
	return err
}

func (s *natsSubscription) Unacked(ctx context.Context) (int64, error) {
	info, err := s.consumer.Info(ctx)
	if err != nil {
		return 0, err
	}
	return int64(info.NumAckPending) + int64(info.NumPending), nil
}

func (s *natsSubscription) Close(ctx context.Context) error {
	defer s.js.Conn().Close()
	info := s.consumer.CachedInfo()
	return s.js.DeleteConsumer(ctx, info.Stream, info.Name)
}
