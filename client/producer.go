package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// ErrClosed is what publishing with a closed producer, and reading from a
// closed subscriber, fails with.
var ErrClosed = errors.New("closed")

// Result is where a message was stored.
type Result struct {
	Partition uint32
	Offset    uint64
	Duplicate bool // an earlier attempt, or an earlier message with its ID, is stored there; there is one copy
}

// ProducerOption changes a producer's defaults.
type ProducerOption func(*producerConfig)

type producerConfig struct {
	session     session.ProducerConfig
	compression Compression
}

// WithProducerName opens the producer under a name: whoever opens the same name
// later fences this one. By default a producer has no name.
func WithProducerName(name string) ProducerOption {
	return func(c *producerConfig) { c.session.Name, c.session.Anonymous = name, false }
}

// WithoutIdempotence publishes without sequences: what is not answered is not
// sent again and fails with UNKNOWN_OUTCOME.
func WithoutIdempotence() ProducerOption {
	return func(c *producerConfig) { c.session.NoProducer = true }
}

// WithLinger sets how long a batch waits for more messages. By default it does not wait.
// Under load, a partial batch also waits for responses to its partition's earlier requests.
// It waits for at most half of the delivery timeout.
func WithLinger(d time.Duration) ProducerOption {
	return func(c *producerConfig) { c.session.Linger = d }
}

// WithBatchLimits sets the size at which a batch leaves, 256 KiB and 4,096 messages.
func WithBatchLimits(bytes, messages int) ProducerOption {
	return func(c *producerConfig) { c.session.MaxBatchBytes, c.session.MaxBatchMessages = bytes, messages }
}

// WithPendingLimits sets how much may wait for its result before publishing
// blocks, 64 MiB and 100,000 messages.
func WithPendingLimits(bytes, messages int) ProducerOption {
	return func(c *producerConfig) { c.session.MaxPendingBytes, c.session.MaxPendingMessages = bytes, messages }
}

// WithInFlight sets the number of requests under way per partition, 32, which is also the maximum.
func WithInFlight(n int) ProducerOption {
	return func(c *producerConfig) { c.session.InFlight = n }
}

// WithDeliveryTimeout sets after how long a message fails that could not be
// stored, retries included; 2 min.
func WithDeliveryTimeout(d time.Duration) ProducerOption {
	return func(c *producerConfig) { c.session.DeliveryTimeout = d }
}

// WithCompression packs batches.
func WithCompression(how Compression) ProducerOption {
	return func(c *producerConfig) { c.compression = how }
}

// Producer publishes to one topic. It is safe for concurrent use.
type Producer struct {
	c      *Client
	topic  string
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wake   chan struct{}
	ended  chan struct{}  // closed when the first Close returns
	wg     sync.WaitGroup // the loop and the requests, but no callback

	mu        sync.Mutex
	s         *session.Producer
	waiting   []waiting // by token
	free      []uint64  // tokens to be used again
	untold    int       // accepted messages without a result that was told
	flushes   []*flushing
	changed   chan struct{} // closed at the next outcome or when something became ready
	callbacks []callback    // due, in order
	telling   bool          // a goroutine runs callbacks
	closed    bool
	startErr  *Error // the last error that would end a call; see awaitReady

	unreported unreportedError // since the last Flush
}

// waiting is a message without a result.
type waiting struct {
	then   func(Result, error)
	all    *batchResults // takes the place of then
	index  int           // in all
	number uint64        // among the accepted, from 1; 0: the token is free
}

// flushing is a Flush that waits for the results of all that came before it, however
// much comes after.
type flushing struct {
	upTo uint64 // the number of the last one
	left int
	over chan struct{} // closed when none is left
}

// NewProducer makes a producer and waits until topic and producer are known to
// the cluster, as long as ctx allows. It fails at once if no node can be reached, unless
// Config.WaitForReady is set.
func (c *Client) NewProducer(ctx context.Context, topic string, opts ...ProducerOption) (*Producer, error) {
	cfg := producerConfig{session: session.ProducerConfig{
		Topic: topic, Name: randomName("go"), Anonymous: true, Seed: rand.Uint64(), Buffer: getBatchBuffer,
	}}
	for _, o := range opts {
		o(&cfg)
	}
	if err := model.ValidateTopicName("topic", topic); err != nil {
		return nil, fromModel(err, false)
	}
	if err := cfg.complete(); err != nil {
		return nil, fromModel(err, false)
	}
	var err error
	if cfg.session.Compression, cfg.session.Pack, err = packer(cfg.compression); err != nil {
		return nil, &Error{Code: connect.CodeInvalidArgument, Field: "compression", Message: err.Error()}
	}
	p := &Producer{
		c: c, topic: topic, wake: make(chan struct{}, 1), s: session.NewProducer(cfg.session),
		changed: make(chan struct{}), ended: make(chan struct{}),
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.wg.Go(p.loop)
	startErr := p.awaitReady(ctx)
	if startErr == nil && !c.producers.add(p) {
		startErr = ErrClosed
	}
	if startErr != nil {
		p.cancel()
		p.wg.Wait()
		return nil, startErr
	}
	return p, nil
}

// awaitReady waits for topic and epoch. It gives up at an error that a moment
// does not heal, and when no node can be reached.
func (p *Producer) awaitReady(ctx context.Context) error {
	waits := p.c.cfg.WaitForReady
	if _, ok := ctx.Deadline(); !ok && !waits {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, p.c.cfg.CallTimeout)
		defer cancel()
	}
	for {
		p.mu.Lock()
		ready, err := p.s.Ready()
		changed, startErr := p.changed, p.startErr
		p.mu.Unlock()
		if ready {
			return nil
		}
		if err != nil && session.Final(err) {
			return fromModel(err, false)
		}
		if startErr != nil && !waits {
			return fromModel(startErr.model(), false)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			if err != nil {
				return fromModel(err, false)
			}
			e := wrap(ctx.Err())
			e.Message = fmt.Sprintf("cannot find the partitions of topic %q: the cluster may have no quorum (%s)",
				p.topic, e.Message)
			return e
		}
	}
}

// MaxMessageBytes returns the topic's limit on the size of a message, including key and attributes.
func (p *Producer) MaxMessageBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.s.MaxMessageBytes()
}

// Publish stores a message and says where. When ctx ends first, the message may
// still be stored. Once Publish has returned, the caller may reuse the message's memory.
func (p *Producer) Publish(ctx context.Context, m *Message) (Result, error) {
	if err := m.check("message"); err != nil {
		return Result{}, err
	}
	one := newBatchResults(1)
	if err := p.publishAndWait(ctx, []batch.Message{m.encode()}, one); err != nil {
		return Result{}, err
	}
	return one.results[0], one.errors[0]
}

func abandoned(ctx context.Context) *Error {
	e := wrap(ctx.Err())
	e.Maybe = true
	e.Message = "gave up waiting for the result; the message may be stored: " + e.Message
	return e
}

// PublishAsync hands a message over and returns; then is told its result later,
// one at a time, in the order the answers come. It may publish, but must not wait for
// a result, Flush or Close: the next result is told when it is back. When as many
// messages wait as may, PublishAsync waits as long as ctx allows. It copies the message, so the
// caller may reuse its memory at once. A panic in then ends the program. If then is nil, the
// next Flush or Close reports a failure.
func (p *Producer) PublishAsync(ctx context.Context, m *Message, then func(Result, error)) error {
	return p.publish(ctx, m, then, func(own batch.Message, token uint64) *model.Error {
		return p.s.Add(p.c.now(), own, token)
	})
}

// PublishTo is PublishAsync to a partition chosen by the caller.
func (p *Producer) PublishTo(ctx context.Context, partition uint32, m *Message, then func(Result, error)) error {
	return p.publish(ctx, m, then, func(own batch.Message, token uint64) *model.Error {
		return p.s.AddTo(p.c.now(), model.Partition(partition), own, token)
	})
}

func (p *Producer) publish(ctx context.Context, m *Message, then func(Result, error),
	add func(batch.Message, uint64) *model.Error) error {
	if err := m.check("message"); err != nil {
		return err
	}
	own := m.encodeCopy()
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accept(ctx, waiting{then: then}, func(token uint64) *model.Error { return add(own, token) })
}

// accept adds one message to the session. It is called with mu held, and releases it while it waits for room.
func (p *Producer) accept(ctx context.Context, w waiting, add func(uint64) *model.Error) error {
	for !p.closed {
		token := p.token(w)
		err := add(token)
		if err == nil {
			p.untold++
			p.waiting[token].number = p.s.Accepted()
			if p.s.Sooner() {
				p.nudge()
			}
			return nil
		}
		p.release(token)
		if err.Reason != model.ReasonThrottled {
			p.nudge() // a rejection can schedule a refresh of the topic
			return fromModel(err, false)
		}
		changed := p.changed
		p.mu.Unlock()
		select {
		case <-changed:
			p.mu.Lock()
		case <-ctx.Done():
			p.mu.Lock()
			return &Error{Code: connect.CodeResourceExhausted, Reason: ReasonThrottled, Message: err.Message, cause: ctx.Err()}
		}
	}
	return ErrClosed
}

// token keeps w until its outcome; mu is held.
func (p *Producer) token(w waiting) uint64 {
	if n := len(p.free); n > 0 {
		t := p.free[n-1]
		p.free = p.free[:n-1]
		p.waiting[t] = w
		return t
	}
	p.waiting = append(p.waiting, w)
	return uint64(len(p.waiting) - 1)
}

func (p *Producer) release(token uint64) waiting {
	w := p.waiting[token]
	p.waiting[token] = waiting{}
	p.free = append(p.free, token)
	return w
}

// Flush sends what lingers and waits until every message published before it has its
// result. It fails if a message without a callback has failed since the last Flush.
func (p *Producer) Flush(ctx context.Context) error {
	return p.withUnreported(p.awaitResults(ctx))
}

func (p *Producer) awaitResults(ctx context.Context) error {
	p.mu.Lock()
	if p.untold == 0 {
		p.mu.Unlock()
		return nil
	}
	p.s.Flush()
	f := &flushing{upTo: p.s.Accepted(), left: p.untold, over: make(chan struct{})}
	p.flushes = append(p.flushes, f)
	p.mu.Unlock()
	p.nudge()
	select {
	case <-f.over:
		return nil
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if f.left == 0 {
		return nil
	}
	p.flushes = slices.DeleteFunc(p.flushes, func(g *flushing) bool { return g == f })
	return wrap(ctx.Err())
}

// callbackGrace is how long Close waits for callbacks after its context has ended.
const callbackGrace = 250 * time.Millisecond

// Close flushes as long as ctx allows, and ends the producer. What has no
// result by then fails with ErrClosed and may be stored all the same. If callbacks
// are still running 250 ms later, Close returns before them. A second call waits for the first.
// If ctx has already ended, it flushes for up to ten seconds.
func (p *Producer) Close(ctx context.Context) error {
	ctx, cancel := withTimeToFlush(ctx)
	defer cancel()
	return p.close(ctx, callbackGrace)
}

func (p *Producer) close(ctx context.Context, grace time.Duration) error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return p.awaitEnd(ctx)
	}
	defer close(p.ended)
	defer p.c.producers.remove(p)
	p.closed = true
	p.signal() // who waits for room waits in vain
	p.mu.Unlock()
	err := p.awaitResults(ctx)
	p.cancel()
	p.wg.Wait()
	p.mu.Lock()
	for _, w := range p.waiting {
		if w.number != 0 {
			p.finish(w, Result{}, ErrClosed)
		}
	}
	p.waiting = nil
	p.mu.Unlock()
	go p.runCallbacks()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
	defer cancel()
	_ = p.awaitResults(ctx) // it can only fail if the first one has
	return p.withUnreported(err)
}

// awaitEnd waits for another call of Close.
func (p *Producer) awaitEnd(ctx context.Context) error {
	select {
	case <-p.ended:
	case <-ctx.Done():
	}
	select {
	case <-p.ended:
		return nil
	default:
		return wrap(ctx.Err())
	}
}

// nudge makes the loop look again.
func (p *Producer) nudge() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// loop carries out what the session wants, when it wants it.
func (p *Producer) loop() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for p.ctx.Err() == nil {
		now := p.c.now()
		p.mu.Lock()
		sends := p.s.Poll(now)
		next := p.s.Next()
		ended := p.collect()
		p.mu.Unlock()
		for _, s := range sends {
			p.wg.Add(1)
			go func() {
				p.carry(s)
				p.wg.Done() // Close must not wait for a callback that hangs
				p.runCallbacks()
			}()
		}
		if ended {
			go p.runCallbacks() // not here: see carry
		}
		timer.Reset(until(now, next))
		select {
		case <-p.wake:
		case <-timer.C:
		case <-p.ctx.Done():
		}
	}
}

// until is the time to a moment of a session, within what a timer takes.
func until(now, next model.Mono) time.Duration {
	if next == model.Never {
		return time.Hour
	}
	return max(next.Sub(now), 0)
}

func (p *Producer) carry(s session.Send) {
	result, err := p.c.send(p.ctx, s)
	if request, ok := s.Call.(*call.PublishBatch); ok {
		putBatchBuffer(request.Batch)
	}
	p.mu.Lock()
	p.s.Done(p.c.now(), s.ID, result, err.model())
	if err != nil && err.endsCall() {
		p.startErr = err
	}
	p.collect()
	p.signal()
	p.mu.Unlock()
	p.nudge() // before anybody is told: who is may wait for room, which the loop makes
}

// signal wakes whoever waits for a change; mu is held.
func (p *Producer) signal() {
	close(p.changed)
	p.changed = make(chan struct{})
}
