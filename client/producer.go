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

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/session"
)

// ErrClosed is what publishing with a closed producer, and reading from a
// closed subscriber, fails with.
var ErrClosed = errors.New("closed")

// Result is where a message was stored.
type Result struct {
	Partition uint32
	Offset    uint64
	Duplicate bool // an earlier attempt had stored it; there is one copy
}

// ProducerOption changes a producer's defaults.
type ProducerOption func(*producerConfig)

type producerConfig struct {
	session     session.ProducerConfig
	compression Compression
}

// WithProducerName opens the producer under a name: whoever opens the same name
// later fences this one. By default the name is drawn at random.
func WithProducerName(name string) ProducerOption {
	return func(c *producerConfig) { c.session.Name = name }
}

// WithoutIdempotence publishes without sequences: what is not answered is not
// sent again and fails with UNKNOWN_OUTCOME.
func WithoutIdempotence() ProducerOption {
	return func(c *producerConfig) { c.session.NoProducer = true }
}

// WithLinger sets how long a batch waits for more messages; negative: not at all. By
// default it waits 2 ms while messages come faster than they are answered, that is while a
// request is under way or the last one took several; otherwise it leaves at once.
// Under load, a partial batch also waits for responses to its partition's earlier requests.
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
	wg     sync.WaitGroup

	mu       sync.Mutex
	s        *session.Producer
	waiting  []waiting // by token
	free     []uint64  // tokens to be used again
	accepted uint64    // messages ever
	untold   int       // of them, without a result that was told
	flushes  []*flushing
	changed  chan struct{}       // closed at the next outcome or when something became ready
	done     [][]session.Outcome // to be told
	telling  bool
	closed   bool
}

// waiting is a message without a result.
type waiting struct {
	then   func(Result, error)
	all    *batchResults // takes the place of then
	index  int           // in all
	number uint64        // among the accepted
}

func (w *waiting) finish(r Result, err error) {
	if w.all != nil {
		w.all.set(w.index, r, err)
	} else if w.then != nil {
		w.then(r, err)
	}
}

// flushing is a Flush that waits for the results of all that came before it, however
// much comes after.
type flushing struct {
	upTo uint64 // the number of the last one
	left int
	over chan struct{} // closed when none is left
}

// told takes away those that have their result now, and says whether none is left.
func (f *flushing) told(list []waiting) bool {
	for i := range list {
		if list[i].number <= f.upTo {
			f.left--
		}
	}
	if f.left > 0 {
		return false
	}
	close(f.over)
	return true
}

// NewProducer makes a producer and waits until topic and producer are known to
// the cluster, as long as ctx allows.
func (c *Client) NewProducer(ctx context.Context, topic string, opts ...ProducerOption) (*Producer, error) {
	cfg := producerConfig{session: session.ProducerConfig{
		Topic: topic, Name: randomName("go"), Seed: rand.Uint64(), Buffer: getBatchBuffer,
	}}
	for _, o := range opts {
		o(&cfg)
	}
	if err := model.ValidateTopicName("topic", topic); err != nil {
		return nil, fromModel(err, false)
	}
	var err error
	if cfg.session.Compression, cfg.session.Pack, err = packer(cfg.compression); err != nil {
		return nil, &Error{Code: connect.CodeInvalidArgument, Field: "compression", Message: err.Error()}
	}
	p := &Producer{
		c: c, topic: topic, wake: make(chan struct{}, 1), s: session.NewProducer(cfg.session),
		changed: make(chan struct{}),
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.wg.Go(p.loop)
	if err := p.awaitReady(ctx); err != nil {
		p.cancel()
		p.wg.Wait()
		return nil, err
	}
	return p, nil
}

// awaitReady waits for topic and epoch. It gives up at an error that a moment
// does not heal, and when no node can be reached.
func (p *Producer) awaitReady(ctx context.Context) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, p.c.cfg.CallTimeout)
		defer cancel()
	}
	for {
		p.mu.Lock()
		ready, err := p.s.Ready()
		changed := p.changed
		p.mu.Unlock()
		if ready {
			return nil
		}
		if err != nil && (session.Final(err) || err.Reason == session.ReasonNotSent) {
			return fromModel(err, false)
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
// still be stored.
func (p *Producer) Publish(ctx context.Context, m *Message) (Result, error) {
	type answer struct {
		r   Result
		err error
	}
	got := make(chan answer, 1)
	if err := p.PublishAsync(ctx, m, func(r Result, err error) { got <- answer{r, err} }); err != nil {
		return Result{}, err
	}
	select {
	case a := <-got:
		return a.r, a.err
	case <-ctx.Done():
		return Result{}, abandoned(ctx)
	}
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
// messages wait as may, PublishAsync waits as long as ctx allows. The producer
// owns key and payload until the result.
func (p *Producer) PublishAsync(ctx context.Context, m *Message, then func(Result, error)) error {
	return p.publish(ctx, m, then, func(token uint64) *model.Error {
		return p.s.Add(p.c.now(), m.encode(), token)
	})
}

// PublishTo is PublishAsync to a partition chosen by the caller.
func (p *Producer) PublishTo(ctx context.Context, partition uint32, m *Message, then func(Result, error)) error {
	return p.publish(ctx, m, then, func(token uint64) *model.Error {
		return p.s.AddTo(p.c.now(), model.Partition(partition), m.encode(), token)
	})
}

func (p *Producer) publish(ctx context.Context, m *Message, then func(Result, error),
	add func(uint64) *model.Error) error {
	if err := m.check("message"); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accept(ctx, waiting{then: then}, add)
}

// accept adds one message to the session. It is called with mu held, and releases it while it waits for room.
func (p *Producer) accept(ctx context.Context, w waiting, add func(uint64) *model.Error) error {
	for !p.closed {
		token := p.token(w)
		err := add(token)
		if err == nil {
			p.accepted++
			p.untold++
			if p.waiting[token].number = p.accepted; p.s.Sooner() {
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
// result.
func (p *Producer) Flush(ctx context.Context) error {
	p.mu.Lock()
	if p.untold == 0 {
		p.mu.Unlock()
		return nil
	}
	p.s.Flush()
	f := &flushing{upTo: p.accepted, left: p.untold, over: make(chan struct{})}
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

// Close flushes as long as ctx allows, and ends the producer. What has no
// result by then fails with ErrClosed and may be stored all the same.
func (p *Producer) Close(ctx context.Context) error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil
	}
	p.closed = true
	p.signal() // who waits for room waits in vain
	p.mu.Unlock()
	err := p.Flush(ctx)
	p.cancel()
	p.wg.Wait()
	p.mu.Lock()
	left := p.waiting
	p.waiting = nil
	p.mu.Unlock()
	for _, w := range left {
		w.finish(Result{}, ErrClosed)
	}
	return err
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
			p.wg.Go(func() { p.carry(s) })
		}
		if ended {
			p.wg.Go(p.tell) // not here: see carry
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
	result, err := p.c.carry(p.ctx, s)
	if request, ok := s.Call.(*call.PublishBatch); ok {
		putBatchBuffer(request.Batch)
	}
	p.mu.Lock()
	p.s.Done(p.c.now(), s.ID, result, err)
	p.collect()
	p.signal()
	p.mu.Unlock()
	p.nudge() // before anybody is told: who is may wait for room, which the loop makes
	p.tell()
}

// collect takes the outcomes over and says whether there were any; mu is held.
func (p *Producer) collect() bool {
	out := p.s.Outcomes()
	if len(out) == 0 {
		return false
	}
	p.done = append(p.done, out)
	p.signal()
	return true
}

// signal wakes whoever waits for a change; mu is held.
func (p *Producer) signal() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// tell tells results, one goroutine at a time.
func (p *Producer) tell() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.telling {
		return
	}
	if len(p.done) == 0 {
		return
	}
	p.telling = true
	for len(p.done) > 0 && p.waiting != nil {
		done := p.done[0]
		p.done[0], p.done = nil, p.done[1:]
		told := make([]waiting, len(done))
		for i := range done {
			told[i] = p.release(done[i].Token)
		}
		func() {
			p.mu.Unlock()
			defer p.mu.Lock() // when one of them panics, too
			for i := range done {
				told[i].finish(resultOf(&done[i]))
			}
		}()
		p.untold -= len(told)
		p.flushes = slices.DeleteFunc(p.flushes, func(f *flushing) bool { return f.told(told) })
	}
	p.telling = false
}

func resultOf(o *session.Outcome) (Result, error) {
	if o.Err != nil {
		return Result{Partition: uint32(o.Partition)}, fromModel(o.Err, o.Maybe)
	}
	return Result{Partition: uint32(o.Partition), Offset: uint64(o.Offset), Duplicate: o.Duplicate}, nil
}
