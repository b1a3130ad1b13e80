package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/tapedeck/tapedeck/bench"
)

// Matches reports whether the filter selects a message.
func Matches(sequence int64) bool { return sequence%filterStride == filterStride-1 }

// minPause is the loadgen.Schedule.MinPause of all workloads.
const minPause = 150 * time.Microsecond

// latencies records the age of payloads after start is called.
type latencies struct {
	mu        sync.Mutex
	histogram *hdrhistogram.Histogram
}

func (l *latencies) start() {
	h := bench.NewHistogram()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.histogram = h
}

func (l *latencies) record(payload []byte) {
	age := bench.MessageAge(payload)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.histogram != nil {
		bench.Note(l.histogram, age)
	}
}

func (l *latencies) summary() *bench.Latency {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bench.LatencyOf(l.histogram)
}

// publisher counts the acknowledgements of a topic's messages.
type publisher struct {
	*bench.Publisher
	topic   Topic
	acked   atomic.Int64
	latency latencies
}

// newPublisher returns a publisher that calls fail if a message is rejected.
func newPublisher(topic Topic, s *Spec, fail func(error)) *publisher {
	p, keys := &publisher{topic: topic}, [][]byte{nil}
	if s.OrderedKeys > 0 {
		keys = bench.Keys(s.OrderedKeys)
	} else if s.Partitions > 1 {
		keys = bench.Keys(Keys)
	}
	var payload func() []byte
	if s.JSON {
		payload = newEvents()
	}
	key := func(sequence int64) []byte { return keys[sequence%int64(len(keys))] }
	if s.Kind == Fleet {
		// Topics and producers take turns, so keys in turn would give each producer the same few keys.
		key = func(int64) []byte { return keys[rand.IntN(len(keys))] }
	}
	p.Publisher = bench.NewPublisher(bench.LoadConfig{
		Window: s.Window, MessageBytes: s.MessageBytes, Stamp: true, Publish: topic.Publish,
		Key: key, Payload: payload,
		Result: func(m *Message, err error) {
			if err != nil {
				fail(fmt.Errorf("publish: %w", err))
				return
			}
			p.latency.record(m.Payload)
			p.acked.Add(1)
		},
	})
	return p
}

// fill publishes n messages and verifies them.
func (p *publisher) fill(ctx context.Context, n int) error {
	for range n {
		if err := p.Send(ctx); err != nil || ctx.Err() != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
	}
	return p.verify(ctx)
}

func (p *publisher) checkAcked() error {
	if acked := p.acked.Load(); acked != p.Sent() {
		return fmt.Errorf("%d of %d messages were acknowledged", acked, p.Sent())
	}
	return nil
}

// verify waits until every sent message is acknowledged and the broker stores exactly that many.
func (p *publisher) verify(ctx context.Context) error {
	if f, collects := p.topic.(Flusher); collects {
		f.Flush()
	}
	return Retry(ctx, func() error {
		if err := p.checkAcked(); err != nil {
			return err
		}
		stored, err := p.topic.Stored(ctx)
		if err == nil && stored != p.Sent() {
			err = fmt.Errorf("the topic stores %d messages, but %d were acknowledged", stored, p.Sent())
		}
		return err
	})
}

// publish measures one round on a new topic, with consumers if the workload has any.
func (r *Runner) publish(ctx context.Context, req *Request, result *bench.Result) (err error) {
	topic, err := r.Broker.CreateTopic(ctx, r.newName(), req)
	if err != nil {
		return fmt.Errorf("create a topic: %w", err)
	}
	defer func() { err = errors.Join(err, cleanUp(ctx, topic.Delete)) }()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	bench.CollectGarbage()
	p := newPublisher(topic, req.Spec, fail)
	// The first messages wait for elections and connections, and are not measured.
	if err := p.fill(ctx, 8*req.Spec.Partitions); err != nil {
		return err
	}
	c, err := r.subscribe(ctx, topic, req.Spec)
	defer func() { err = errors.Join(err, cleanUp(ctx, c.close)) }()
	if err != nil {
		return err
	}
	c.start(ctx, fail, 0)
	if err := c.await(ctx, p.Sent()); err != nil {
		return err
	}
	waitForProfile := r.startProfile(ctx, req)
	f, err := r.measure(ctx, req, p, c)
	if err := errors.Join(err, waitForProfile()); err != nil {
		return err
	}
	// Messages that are still in flight count toward latency, so a final stall is not hidden.
	if err := errors.Join(p.verify(ctx), c.await(ctx, p.Sent())); err != nil {
		return err
	}
	f.Ack, f.EndToEnd = p.latency.summary(), c.latency.summary()
	result.Rounds = append(result.Rounds, f)
	c.stop()
	return c.verify(ctx, p.Sent())
}

// measure runs the publisher and counts the acknowledgements that follow the warm-up.
func (r *Runner) measure(ctx context.Context, req *Request, p *publisher, c *consumers) (_ bench.Figures, err error) {
	var stop atomic.Bool
	done := make(chan error, 1)
	schedule := bench.Schedule{Rate: req.Spec.Rate, Start: time.Now(), MinPause: minPause}
	go func() { done <- p.Run(ctx, schedule, stop.Load) }()
	defer func() {
		stop.Store(true)
		err = errors.Join(err, <-done)
	}()
	if err := Sleep(ctx, req.Warmup); err != nil {
		return bench.Figures{}, err
	}
	return r.count(ctx, func() (bench.Figures, error) {
		var used Cost
		p.latency.start()
		c.latency.start()
		start, before := time.Now(), p.acked.Load()
		err := used.Add(ctx, r.Broker.PIDs, func() error { return Sleep(ctx, req.Duration) })
		return used.Figures(req.Spec, p.acked.Load()-before, time.Since(start)), err
	})
}
