package client

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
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
	maxExtension  time.Duration
	batchWait     time.Duration
	gained, lost  func(partitions []uint32)
}

// WithMember names this subscriber within its subscription; by default the name
// is drawn at random. One name is for one process at a time: of two the one that began
// later is served, and the other waits until it is gone; WithTrouble is told. A static
// member that comes back within the session timeout keeps its partitions: closing it
// does not end its session.
func WithMember(name string, static bool) SubscriberOption {
	return func(c *subscriberConfig) {
		c.session.Member, c.session.Static = model.MemberID(name), static
	}
}

// WithBuffer bounds the messages received and not yet processed, 10,000. Of a shared
// subscription it is 5,000 at most. Within that bound, the subscriber holds about two seconds
// of work for its handlers.
func WithBuffer(messages int) SubscriberOption {
	return func(c *subscriberConfig) { c.session.MaxBuffered = messages }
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
// The subscriber waits a second for such a call, and then goes on beside it.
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
	// reports runs the functions of the configuration that are told of errors and skips.
	reports callbackQueue
	endOnce sync.Once
	ended   chan struct{} // closed when end is done

	mu      sync.Mutex
	s       *session.Consumer
	next    model.Mono // when the loop looks again by itself
	now     model.Mono // when the loop last ran; spares each ack a clock read, and can only make it due sooner
	cancels map[uint64]context.CancelFunc
	used    bool
	ending  bool
	looked  time.Time          // when the subscription's settings were last asked for because of a lapse
	stop    context.CancelFunc // of the loop and its requests

	batch           *batching     // nil except in RunBatch
	running         []*handler    // those with a call in progress
	abandoned       int           // calls that are no longer waited for, and have not returned
	changed         chan struct{} // see nextChange
	stopping        bool          // see Shutdown
	beforeLeave     func()        // may be nil; see shutdown
	hasLeft         bool          // the loop has ended
	assignment      assignmentCallbacks
	assignmentEnded bool // see reportAllLost
}

// Subscribe prepares reading from a subscription, "topic/name", which must exist.
func (c *Client) Subscribe(ctx context.Context, subscription string, opts ...SubscriberOption) (*Subscriber, error) {
	topic, _, bad := model.SplitRef("subscription", subscription)
	if bad != nil {
		return nil, fromModel(bad, false)
	}
	cfg := subscriberConfig{session: session.ConsumerConfig{
		Subscription: subscription, Seed: rand.Uint64(), Unpack: unpack, Started: model.Wall(time.Now().UnixNano()),
		Handover: true, Prefetch: true,
	}}
	for _, o := range opts {
		o(&cfg)
	}
	if bad = cfg.complete(); bad != nil {
		return nil, fromModel(bad, false)
	}
	s, err := c.awaitSubscription(ctx, subscription, cfg.trouble)
	if err != nil {
		return nil, err
	}
	cfg.session.Shared = s.GetMode() == tapedeckv1.Mode_MODE_SHARED
	cfg.session.KeyOrdered = cfg.session.Shared && s.GetKeyOrdered()
	cfg.session.SessionTimeout = patienceOf(s)
	cfg.session.SubscriptionID = model.SubscriptionID(s.GetSubscriptionId())
	cfg.session.MaxAttempts = s.GetMaxDeliveryAttempts()
	cfg.session.Concurrency = cfg.concurrency
	if cfg.session.Shared && cfg.hasPartitionCallbacks() {
		bad = model.Invalid("WithPartitionCallbacks", "needs ordered mode; members of %s own no partitions", subscription)
		return nil, fromModel(bad, false)
	}
	return &Subscriber{
		c: c, topic: topic, cfg: cfg, wake: make(chan struct{}, 1), ready: make(chan struct{}, 1),
		s: session.NewConsumer(cfg.session), cancels: map[uint64]context.CancelFunc{}, ended: make(chan struct{}),
	}, nil
}

// patienceOf is what heartbeats have to be in time for: they extend leases, too.
func patienceOf(s *tapedeckv1.GetSubscriptionResponse) time.Duration {
	return min(s.GetSessionTimeout().AsDuration(), s.GetAckDeadline().AsDuration())
}

// Member is this subscriber's name within its subscription.
func (s *Subscriber) Member() string { return string(s.cfg.session.Member) }

// begin starts the loop for a number of concurrent handlers. batch is nil if each message has a call of its own.
func (s *Subscriber) begin(ctx context.Context, handlers int, batch *batching) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used {
		return fmt.Errorf("%w: a Subscriber runs only once; call Subscribe for another", ErrClosed)
	}
	if !s.c.subscribers.add(s) {
		return ErrClosed
	}
	s.used = true
	s.s.SetHandlers(handlers)
	if batch != nil {
		s.s.HandleBatchesOf(batch.maxMessages)
		s.batch = batch
	}
	// Requests outlive ctx: its end begins the leaving.
	calls, stop := context.WithCancel(context.WithoutCancel(ctx))
	s.stop = stop
	s.wg.Go(func() { s.loop(calls) })
	return nil
}

// end acks what was processed and leaves, so that others go on at once.
func (s *Subscriber) end() { s.endOnce.Do(s.leave) }

func (s *Subscriber) leave() {
	defer close(s.ended)
	defer s.c.subscribers.remove(s)
	s.reportAllLost()
	s.mu.Lock()
	beforeLeave := s.beforeLeave
	s.mu.Unlock()
	if beforeLeave != nil {
		beforeLeave()
	}
	s.mu.Lock()
	s.ending = true
	s.s.Leave(s.c.now())
	s.mu.Unlock()
	s.nudge()
	patience := time.AfterFunc(leavePatience, s.stop)
	defer patience.Stop()
	s.wg.Wait()
	s.stop()
	s.mu.Lock()
	s.hasLeft = true
	s.broadcast()
	s.mu.Unlock()
	s.c.nodes.leave(s.cfg.session.Subscription, s.Member())
}

// take waits for the next messages, at most limit; none when ctx ended, or after Shutdown.
func (s *Subscriber) take(ctx context.Context, limit int) ([]session.Delivery, error) {
	for ctx.Err() == nil {
		s.mu.Lock()
		ds, err, stopping := s.s.Take(limit), s.s.Err(), s.stopping
		s.mu.Unlock()
		switch {
		case stopping:
			return nil, nil
		case len(ds) > 0:
			return ds, nil
		case err != nil:
			return nil, fromModel(err, false)
		}
		select {
		case <-s.ready:
		case <-ctx.Done():
		}
	}
	return nil, nil
}

func (s *Subscriber) signalReady() {
	select {
	case s.ready <- struct{}{}:
	default:
	}
}

// nextChange returns a channel that is closed after the next response or callback. mu is held.
func (s *Subscriber) nextChange() <-chan struct{} {
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

func (s *Subscriber) broadcast() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// settle gives mu back after a change to the session.
func (s *Subscriber) settle() {
	s.noteAssignment(s.s.AssignmentChanges())
	s.unlockAndWake(s.s.Next())
}

// unlockAndWake wakes the loop if there is something to do before the moment that it waits for: not at each ack.
func (s *Subscriber) unlockAndWake(at model.Mono) {
	sooner := at < s.next
	if sooner {
		s.next = at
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
		nextLimit := s.enforceLimits(now)
		sends := s.s.Poll(now)
		s.noteAssignment(s.s.AssignmentChanges())
		next, left := min(s.s.Next(), nextLimit), s.s.Left()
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
		s.enforceLimits(s.now) // a later response could confirm a new session, and hide the end of this one
		s.noteAssignment(s.s.AssignmentChanges())
		s.broadcast()
		trouble, skipped := s.trouble(send.Call, err), s.s.Skipped()
		s.mu.Unlock()
		s.nudge()
		s.tell(trouble, skipped)
		s.signalReady()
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
	s.s.SetMaxAttempts(now.GetMaxDeliveryAttempts())
	s.settle()
}

// tell calls the functions that want to know. It is not for the loop, which extends
// leases while they work.
func (s *Subscriber) tell(trouble *Error, skipped []call.Range) {
	if trouble != nil && s.cfg.trouble != nil {
		s.reports.call(func() { s.cfg.trouble(trouble) })
	}
	for _, r := range skipped {
		if s.cfg.skipped != nil {
			s.reports.call(func() { s.cfg.skipped(uint32(r.Partition), uint64(r.From), uint64(r.To)) })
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
