package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

const (
	// fencedInRow is how many memberships may end fenced without having applied
	// or recognized a message before Run gives up.
	fencedInRow = 3
	// fillAtOnce is how many messages are fetched together to fill a gap.
	fillAtOnce = 500
	// fillWait is how long a fetch waits for messages that must be there.
	fillWait = time.Second
)

// Open makes a Store of a subscription that exists, and its table.
func Open(ctx context.Context, c *client.Client, db *sql.DB, cfg Config) (*Store, error) {
	r, err := c.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: cfg.Subscription})
	if err != nil {
		return nil, err
	}
	if r.GetMode() == tapedeckv1.Mode_MODE_SHARED {
		return nil, fmt.Errorf("subscription %s uses shared mode; sqlstore requires ordered mode",
			cfg.Subscription)
	}
	cfg.SubscriptionID = r.GetSubscriptionId()
	s, err := New(db, cfg)
	if err != nil {
		return nil, err
	}
	return s, s.Init(ctx)
}

// Run applies the subscription's messages one after the other, each partition in
// order, and acks them after their commits. It ends with nil when ctx ends, and
// with the first error of the handler, the database or the subscription; what was
// not committed comes again, so Run may be called again. A member that is fenced
// joins again by itself. Of options, WithConcurrency lets partitions be worked on
// side by side, each in a transaction of its own.
//
// Before it joins, Run applies the messages of all partitions that the broker has passed
// and the database lacks, as after a restore. It checks for them every ten seconds.
func (s *Store) Run(ctx context.Context, c *client.Client, f Handler, opts ...client.SubscriberOption) error {
	for fenced := 0; ; {
		w := &worker{s: s, c: c, f: f, applied: map[uint32]uint64{}}
		err := w.run(ctx, opts)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, errBehind):
			continue
		case !errors.Is(err, ErrFenced):
			return err
		}
		if fenced++; w.useful.Load() {
			fenced = 0
		}
		if fenced == fencedInRow {
			return err
		}
	}
}

// worker is one membership.
type worker struct {
	s       *Store
	c       *client.Client
	f       Handler
	useful  atomic.Bool // a message was applied or recognized
	follows atomic.Bool // the broker leaves out messages on purpose

	mu      sync.Mutex
	applied map[uint32]uint64 // by partition: below it all is, as far as was seen
}

func (w *worker) run(ctx context.Context, opts []client.SubscriberOption) error {
	sub, err := w.c.Subscribe(ctx, w.s.cfg.Subscription, opts...)
	if err != nil {
		return err
	}
	if err := w.catchUp(ctx); err != nil {
		return err
	}
	// Only the handler's own error counts an attempt. Any other error cancels the context
	// first, so that an unreachable database does not dead-letter messages.
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() { cancel(w.watch(ctx)) })
	var failed atomic.Pointer[client.Message]
	handler := w.f
	w.f = func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		err := handler(ctx, tx, m)
		if err != nil {
			failed.CompareAndSwap(nil, m)
		}
		return err
	}
	err = sub.Run(ctx, func(ctx context.Context, m *client.Message) error {
		err := w.handle(ctx, m)
		if err != nil && ctx.Err() == nil && failed.Load() != m {
			cancel(err)
		}
		return err
	})
	return cmp.Or(err, context.Cause(ctx))
}

// look asks whether the broker leaves messages out on purpose, and whether the
// subscription is still the one of the rows.
func (w *worker) look(ctx context.Context) (*tapedeckv1.GetSubscriptionResponse, error) {
	r, err := w.c.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: w.s.cfg.Subscription})
	if err != nil {
		return nil, err
	}
	if r.GetSubscriptionId() != w.s.cfg.SubscriptionID {
		return nil, fmt.Errorf("subscription %s: %w", w.s.cfg.Subscription, ErrReplaced)
	}
	w.follows.Store(r.GetFilter() != "" || r.GetDeadLetterTopic() != "")
	return r, nil
}

func (w *worker) handle(ctx context.Context, m *client.Message) error {
	if m.Offset < w.below(m.Partition) {
		return nil // came again with what was recognized below
	}
	err := w.apply(ctx, m, m.Offset)
	var gap *GapError
	if !errors.As(err, &gap) {
		return err
	}
	if _, err := w.look(ctx); err != nil { // a filter may be new
		return err
	}
	if !w.follows.Load() {
		if gap.From, err = w.fill(ctx, m, gap.From); err != nil {
			return err
		}
	}
	return w.apply(ctx, m, gap.From) // fill has found no other message before it
}

func (w *worker) apply(ctx context.Context, m *client.Message, over uint64) error {
	if w.follows.Load() {
		over = 0
	}
	outcome, next, err := w.s.apply(ctx, m, w.f, over)
	if err != nil {
		return err
	}
	w.useful.Store(true)
	if outcome == Repeated {
		w.mu.Lock()
		w.applied[m.Partition] = next
		w.mu.Unlock()
	}
	return nil
}

func (w *worker) below(partition uint32) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.applied[partition]
}

// fill applies [from, to.Offset), which the broker takes for done and the
// database does not know. What retention took of it is told and left out.
// It returns the offset from which compaction has left no message before to.
func (w *worker) fill(ctx context.Context, to *client.Message, from uint64) (uint64, error) {
	for count := uint64(1); from < to.Offset; count = fillAtOnce { // most gaps of a compacted topic are empty
		r, err := w.c.Fetch(ctx, client.FetchRequest{Topic: to.Topic, Partition: to.Partition, Offset: from,
			MaxMessages: uint32(min(to.Offset-from, count)), Wait: fillWait})
		var refused *client.Error
		switch {
		case errors.As(err, &refused) && refused.Reason == client.ReasonOffsetTooOld && refused.Start > from:
			start := min(refused.Start, to.Offset)
			if err := w.skip(ctx, to, from, start); err != nil {
				return 0, err
			}
			from = start
			continue
		case err != nil:
			return 0, fmt.Errorf("fetch partition %d from offset %d, which was not applied: %w", to.Partition, from, err)
		case len(r.Messages) == 0 && r.Next >= to.Offset: // the log ends with a gap
			return from, nil
		case len(r.Messages) == 0:
			return 0, fmt.Errorf("partition %d: offset %d was not applied and cannot be read now", to.Partition, from)
		}
		for _, m := range r.Messages {
			if m.Offset >= to.Offset {
				return from, nil
			}
			if m.Offset < from {
				continue
			}
			m.Generation = to.Generation
			if err := w.apply(ctx, m, from); err != nil {
				return 0, err
			}
			from = max(m.Offset+1, w.below(m.Partition)) // another member may fill the same gap
		}
	}
	return from, nil
}

// skip moves the row over [from, to), which is gone.
func (w *worker) skip(ctx context.Context, m *client.Message, from, to uint64) error {
	if told := w.s.cfg.Skipped; told != nil {
		told(m.Partition, from, to)
	}
	return w.pass(ctx, m, 0, to)
}

// pass moves the row of a message's partition over [from, to), which has nothing to apply.
func (w *worker) pass(ctx context.Context, m *client.Message, from, to uint64) error {
	last := &client.Message{Topic: m.Topic, Partition: m.Partition, Offset: to - 1, Generation: m.Generation}
	_, _, err := w.s.apply(ctx, last, func(context.Context, *sql.Tx, *client.Message) error { return nil }, from)
	return err
}
