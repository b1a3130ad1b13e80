package client

import (
	"context"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/session"
)

// leavePatience bounds how long a subscriber that ends waits for its last acks.
const leavePatience = 5 * time.Second

// SubscriberOption changes a subscriber's defaults.
type SubscriberOption func(*subscriberConfig)

type subscriberConfig struct {
	session       session.ConsumerConfig
	concurrency   int
	skipped       func(partition uint32, from, to uint64)
	trouble       func(error)
	handlerErrors func(error) // if set, Run continues after them
}

// WithMember names this subscriber within its subscription; by default the name
// is drawn at random. One name is for one process at a time: of two the one that began
// later is served, and the other waits until it is gone; WithTrouble is told. A static
// member that comes back within the session timeout keeps its partitions: closing it
// does not end its session.
func WithMember(name string, static bool) SubscriberOption {
	return func(c *subscriberConfig) {
		c.session.Member, c.session.Static, c.session.MemberIsNew = model.MemberID(name), static, false
	}
}

// WithBuffer bounds the messages received and not yet processed, 2,000. Of a shared
// subscription it is 5,000 at most.
func WithBuffer(messages int) SubscriberOption {
	return func(c *subscriberConfig) {
		c.session.MaxBuffered = messages
		c.session.MaxMessages = uint32(min(max(messages/2, 1), 10_000))
	}
}

// WithBufferBytes bounds the uncompressed size of the messages received and not yet processed, 64 MiB.
// The subscriber pulls only when it has room for the response. It can exceed the bound if
// responses suddenly grow, because of a very large message or of batches that expand much.
func WithBufferBytes(bytes int) SubscriberOption {
	return func(c *subscriberConfig) { c.session.MaxBufferedBytes = bytes }
}

// WithAckInterval sets how long acks are gathered, 100 ms; negative: not at all.
func WithAckInterval(d time.Duration) SubscriberOption {
	return func(c *subscriberConfig) { c.session.AckInterval = d }
}

// WithPullWait sets how long one request waits at the broker for messages, 5 s.
func WithPullWait(d time.Duration) SubscriberOption {
	return func(c *subscriberConfig) { c.session.Wait = d }
}

// WithConcurrency lets Run call its function from up to n goroutines, 1 by default. In
// ordered mode the messages of a partition are handled one at a time, in order. In shared
// mode any messages run concurrently, except those of one key in a key-ordered
// subscription. WithBuffer and WithBufferBytes also limit the number of concurrent calls.
func WithConcurrency(n int) SubscriberOption {
	return func(c *subscriberConfig) { c.concurrency = n }
}

// WithSkipped is told of ranges [from, to) that retention took before this
// subscription had read them. What WithSkipped and WithTrouble give is called one at a time.
func WithSkipped(told func(partition uint32, from, to uint64)) SubscriberOption {
	return func(c *subscriberConfig) { c.skipped = told }
}

// WithTrouble is told of errors that pulling is retried after, and of a refused Message.Reject.
func WithTrouble(told func(error)) SubscriberOption {
	return func(c *subscriberConfig) { c.trouble = told }
}

// Subscriber is one member of a subscription. It becomes one with the first Run
// or Messages, which may be used once, one of them.
type Subscriber struct {
	c     *Client
	topic string
	cfg   subscriberConfig
	wake  chan struct{} // the loop looks again
	ready chan struct{} // there may be something to take
	wg    sync.WaitGroup
	// recalls is the session's, to be looked at without mu.
	recalls atomic.Uint64
	telling sync.Mutex // held while a function of the configuration is called

	mu      sync.Mutex
	s       *session.Consumer
	next    model.Mono // when the loop looks again by itself
	now     model.Mono // when the loop last ran; spares each ack a clock read, and can only make it due sooner
	cancels map[uint64]context.CancelFunc
	used    bool
	ending  bool
	looked  time.Time          // when the subscription's settings were last asked for because of a lapse
	stop    context.CancelFunc // of the loop and its requests
}

// Subscribe prepares reading from a subscription, "topic/name", which must exist.
func (c *Client) Subscribe(ctx context.Context, subscription string, opts ...SubscriberOption) (*Subscriber, error) {
	topic, _, bad := model.SplitRef("subscription", subscription)
	if bad != nil {
		return nil, fromModel(bad, false)
	}
	cfg := subscriberConfig{session: session.ConsumerConfig{
		Subscription: subscription, Member: model.MemberID(randomName("go")), MemberIsNew: true,
		Seed: rand.Uint64(), Unpack: unpack, Started: model.Wall(time.Now().UnixNano()),
	}}
	for _, o := range opts {
		o(&cfg)
	}
	if bytes := cfg.session.MaxBufferedBytes; bytes < 0 {
		bad = model.Invalid("WithBufferBytes", "is %d; use a positive size, or 0 for the default", bytes)
		return nil, fromModel(bad, false)
	}
	s, err := c.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: subscription})
	if err != nil {
		return nil, err
	}
	cfg.session.Shared = s.GetMode() == tapedeckv1.Mode_MODE_SHARED
	cfg.session.KeyOrdered = cfg.session.Shared && s.GetKeyOrdered()
	cfg.session.SessionTimeout = patienceOf(s)
	if cfg.session.Shared {
		cfg.session.Concurrency = cfg.concurrency
	}
	return &Subscriber{
		c: c, topic: topic, cfg: cfg, wake: make(chan struct{}, 1), ready: make(chan struct{}, 1),
		s: session.NewConsumer(cfg.session), cancels: map[uint64]context.CancelFunc{},
	}, nil
}

// patienceOf is what heartbeats have to be in time for: they extend leases, too.
func patienceOf(s *tapedeckv1.GetSubscriptionResponse) time.Duration {
	return min(s.GetSessionTimeout().AsDuration(), s.GetAckDeadline().AsDuration())
}

// Member is this subscriber's name within its subscription.
func (s *Subscriber) Member() string { return string(s.cfg.session.Member) }

// Messages are the subscription's, to be ranged over. A message is acked when
// the loop comes back for the next one, or by its Ack; the one at which the loop
// is left is not. An error is the last thing yielded; when ctx ends, the loop
// just ends. Leaving the loop ends the membership.
func (s *Subscriber) Messages(ctx context.Context) iter.Seq2[*Message, error] {
	return func(yield func(*Message, error) bool) {
		if err := s.begin(ctx); err != nil {
			yield(nil, err)
			return
		}
		defer s.end()
		for {
			ds, _, err := s.take(ctx, 1)
			if err != nil {
				yield(nil, err)
				return
			}
			if len(ds) == 0 {
				return
			}
			m := new(handedOut).fill(s, &ds[0])
			if !yield(m, nil) {
				return
			}
			m.Ack()
		}
	}
}

// Run calls f with each message and acks it when f returns nil. When f returns
// an error, Run nacks the message, which counts an attempt, and returns the error, unless
// WithContinueOnError is set. A dead letter carries the error's text. An
// error that f returns after its context has ended counts no attempt. Run returns nil
// when ctx ends. Running calls are waited for.
// After a Nack f gets nothing of what comes again with that message until it has come;
// the same goes for what a seek, or another owner of the partition, has taken away, as
// soon as this subscriber knows.
func (s *Subscriber) Run(ctx context.Context, f func(context.Context, *Message) error) error {
	if f == nil {
		return missing("f", "a message handler")
	}
	return s.run(ctx, maxJobMessages, false, func(ctx context.Context, j job) error { return s.play(ctx, j, f) })
}

// run passes jobs of up to size messages to handle. If batched is false, messages that need no order
// are jobs of their own.
func (s *Subscriber) run(ctx context.Context, size int, batched bool, handle func(context.Context, job) error) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	work, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var workers sync.WaitGroup
	jobs := newScheduler()
	for range max(s.cfg.concurrency, 1) {
		workers.Go(func() {
			for j, ok := jobs.next(orderKey{}); ok; j, ok = jobs.next(j.key) {
				if err := handle(work, j); err != nil {
					stop(err)
				}
			}
		})
	}
	err := s.schedule(work, jobs, size, batched)
	jobs.close()
	workers.Wait()
	s.end()
	if cause := context.Cause(work); err == nil && cause != nil && ctx.Err() == nil {
		err = cause
	}
	return err
}

// play calls f with the messages of a job, one by one. What is left when ctx ends, or
// after an error, is not acked, so it comes again.
func (s *Subscriber) play(ctx context.Context, h job, f func(context.Context, *Message) error) error {
	out := make([]handedOut, len(h.ds))
	for i := range h.ds {
		if ctx.Err() != nil {
			return nil
		}
		if s.recalls.Load() != h.recalls && !s.counts(&h.ds[i]) {
			continue
		}
		m := out[i].fill(s, &h.ds[i])
		if err := f(ctx, m); err != nil {
			if ctx.Err() != nil {
				return err
			}
			m.NackWithError(0, err)
			if err = s.handlerFailed(err); err != nil {
				return err
			}
			continue
		}
		m.Ack()
	}
	return nil
}

// counts says whether a message that was dealt is still to be processed.
func (s *Subscriber) counts(d *session.Delivery) bool {
	s.mu.Lock()
	defer s.settle()
	return s.s.Begin(*d)
}

func (s *Subscriber) begin(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used {
		return ErrClosed
	}
	s.used = true
	// Requests outlive ctx: its end begins the leaving.
	calls, stop := context.WithCancel(context.WithoutCancel(ctx))
	s.stop = stop
	s.wg.Go(func() { s.loop(calls) })
	return nil
}

// end acks what was processed and leaves, so that others go on at once.
func (s *Subscriber) end() {
	s.mu.Lock()
	s.ending = true
	s.s.Leave(s.c.now())
	s.mu.Unlock()
	s.nudge()
	patience := time.AfterFunc(leavePatience, s.stop)
	defer patience.Stop()
	s.wg.Wait()
	s.stop()
	s.c.nodes.leave(s.cfg.session.Subscription, s.Member())
}

// take waits for the next messages, at most limit; none when ctx ended. It says where
// the session's recalls stand.
func (s *Subscriber) take(ctx context.Context, limit int) (ds []session.Delivery, recalls uint64, _ error) {
	for {
		if ctx.Err() != nil {
			return nil, 0, nil
		}
		s.mu.Lock()
		ds, recalls = s.s.Take(limit), s.s.Recalls()
		err := s.s.Err()
		s.mu.Unlock()
		if len(ds) > 0 {
			return ds, recalls, nil
		}
		if err != nil {
			return nil, 0, fromModel(err, false)
		}
		select {
		case <-s.ready:
		case <-ctx.Done():
		}
	}
}

// receipt is what a message needs to be acked by.
type receipt struct {
	s    *Subscriber
	d    *session.Delivery // as it was taken, never changed
	told atomic.Bool       // acked or given back
}

// handedOut is a message and its receipt: one allocation.
type handedOut struct {
	m Message
	r receipt
}

func (h *handedOut) fill(s *Subscriber, d *session.Delivery) *Message {
	h.r.s, h.r.d = s, d
	h.m.deliver(s.topic, d)
	h.m.from = &h.r
	return &h.m
}

func (r *receipt) ack() {
	if !r.told.Swap(true) {
		r.s.mu.Lock()
		r.s.s.Processed(r.s.now, *r.d)
		r.s.settle()
	}
}

func (r *receipt) nack(delay time.Duration, detail call.NackDetail) {
	if !r.told.Swap(true) {
		r.s.mu.Lock()
		r.s.s.NackWith(r.s.c.now(), *r.d, delay, detail)
		r.s.settle()
	}
}

func (r *receipt) extend(by time.Duration) {
	r.s.mu.Lock()
	r.s.s.Extend(*r.d, by)
	r.s.settle()
}

// settle gives mu back, tells Run's goroutines of recalls, and wakes the loop if there is
// something to do before the moment that it waits for: not at each ack.
func (s *Subscriber) settle() {
	s.recalls.Store(s.s.Recalls())
	next := s.s.Next()
	sooner := next < s.next
	if sooner {
		s.next = next
	}
	s.mu.Unlock()
	if sooner {
		s.nudge()
	}
}

func (s *Subscriber) nudge() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// loop carries out what the session wants until it has left.
func (s *Subscriber) loop(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for ctx.Err() == nil {
		now := s.c.now()
		s.mu.Lock()
		sends := s.s.Poll(now)
		next, left := s.s.Next(), s.s.Left()
		s.now, s.next = now, next
		for _, id := range s.s.Cancels() {
			if stop := s.cancels[id]; stop != nil {
				stop()
			}
		}
		s.mu.Unlock()
		if left {
			s.stop() // what is still asked for nobody needs
			return
		}
		for _, send := range sends {
			s.dispatch(ctx, send)
		}
		timer.Reset(until(now, next))
		select {
		case <-s.wake:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
}

// dispatch makes a request on a goroutine of its own.
func (s *Subscriber) dispatch(ctx context.Context, send session.Send) {
	ctx, cancel := context.WithCancel(ctx)
	s.mu.Lock()
	s.cancels[send.ID] = cancel
	s.mu.Unlock()
	s.wg.Go(func() {
		defer cancel()
		result, err := s.c.carry(ctx, send)
		decoded := s.s.Decode(result)
		s.mu.Lock()
		delete(s.cancels, send.ID)
		s.now = s.c.now()
		s.s.Done(s.now, send.ID, decoded, err)
		s.recalls.Store(s.s.Recalls())
		trouble, skipped := s.trouble(send.Call, err), s.s.Skipped()
		s.mu.Unlock()
		s.tell(trouble, skipped)
		s.nudge()
		select {
		case s.ready <- struct{}{}:
		default:
		}
		if lapsed(result, err) {
			s.look(ctx)
		}
	})
}

// lapsed says that leases or the session may have ended before their time.
func lapsed(result call.ClientResult, err *model.Error) bool {
	if r, ok := result.(*call.PullResult); ok && err == nil {
		return slices.ContainsFunc(r.Ranges, func(x call.PulledRange) bool { return x.Attempt > 1 })
	}
	return err != nil && err.Reason == model.ReasonFenced
}

// lookEvery is the least time between two looks at the settings.
const lookEvery = time.Minute

// look sees if the subscription's patience is another by now: heartbeats that come by
// what it was would be late each time, and what is worked on a dead letter in the end.
func (s *Subscriber) look(ctx context.Context) {
	s.mu.Lock()
	due := !s.ending && time.Since(s.looked) >= lookEvery
	if due {
		s.looked = time.Now()
	}
	s.mu.Unlock()
	if !due {
		return
	}
	now, err := s.c.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: s.cfg.session.Subscription})
	if err != nil {
		return // the next lapse asks again
	}
	s.mu.Lock()
	s.s.SetSessionTimeout(patienceOf(now))
	s.settle()
}

// tell calls the functions that want to know. It is not for the loop, which extends
// leases while they work.
func (s *Subscriber) tell(trouble *Error, skipped []call.Range) {
	if trouble == nil && len(skipped) == 0 {
		return
	}
	s.telling.Lock()
	defer s.telling.Unlock()
	if trouble != nil && s.cfg.trouble != nil {
		s.cfg.trouble(trouble)
	}
	for _, r := range skipped {
		if s.cfg.skipped != nil {
			s.cfg.skipped(uint32(r.Partition), uint64(r.From), uint64(r.To))
		}
	}
}

// trouble is the error of a pull that is made again; nil: there is none, or no
// repetition heals it, and who takes messages gets it. mu is held.
func (s *Subscriber) trouble(r call.Client, err *model.Error) *Error {
	if nack, ok := r.(*call.Nack); ok && nack.Reject && session.RejectRefused(err) {
		return fromModel(err, false)
	}
	if _, pull := r.(*call.Pull); !pull || err == nil || s.ending || s.s.Err() != nil {
		return nil
	}
	return fromModel(err, false)
}
