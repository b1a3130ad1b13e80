package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
)

const (
	// fencedInRow is how many memberships may end fenced without having applied
	// or recognized a message before Run gives up.
	fencedInRow = 3
	// fillAtOnce is how many messages are fetched together to fill a gap.
	fillAtOnce = 500
	// fillWait is how long a fetch waits for messages that must be there.
	fillWait = time.Second
	// lockedPause is how long a partition waits before it tries again for a lock that another worker holds.
	lockedPause = time.Second
)

// Open makes a Store of a subscription that exists, and its tables.
func Open(ctx context.Context, c *client.Client, db *sql.DB, cfg Config) (*Store, error) {
	r, err := c.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: cfg.Subscription})
	if err != nil {
		return nil, err
	}
	cfg.SubscriptionID = r.GetSubscriptionId()
	s, err := New(db, cfg)
	if err != nil {
		return nil, err
	}
	if err := s.adoptMode(ctx, r); err != nil {
		return nil, err
	}
	return s, s.Init(ctx)
}

// Run applies the subscription's messages in its order, and acks them after their commits.
// A transaction takes waiting messages of one partition, up to Config.MaxBatch or for 100 ms.
// WithConcurrency lets partitions be worked on side by side. A member that is fenced joins again by itself.
//
// A message uses an attempt if the handler fails or nacks it, or if its commit fails while the database works.
// Run ends with nil when ctx ends, and with the first error of the handler, the database or the subscription;
// what was not committed comes again, so Run may be called again. With client.WithContinueOnError,
// it goes on after a message's failure.
//
// Run also fetches and applies the messages that the broker has passed and the database lacks, as after a restore.
// It checks for them when it starts and every ten seconds. The handler's error on such a message goes to
// Config.Blocked and does not end Run. Dead letters and discarded messages are left out.
//
// After Client.Shutdown, Run returns nil. Shutdown waits for a delivered message, and so for the missing ones before
// it. The work on other missing messages is canceled.
func (s *Store) Run(ctx context.Context, c *client.Client, f Handler, opts ...client.SubscriberOption) error {
	started := *s
	started.needsStart = true
	w := &worker{s: &started, c: c, f: f, gate: newGate()}
	for fenced := 0; ; {
		err := w.run(ctx, opts)
		switch {
		case ctx.Err() != nil:
			return nil
		case !errors.Is(err, ErrFenced):
			return err
		}
		if fenced++; w.useful.Swap(false) {
			fenced = 0
		}
		if fenced == fencedInRow {
			return err
		}
	}
}

// worker is one call of Run.
type worker struct {
	s         *Store
	c         *client.Client
	f         Handler
	gate      *gate
	useful    atomic.Bool // a message was applied or recognized in this membership
	hasFilter atomic.Bool
	// hasAttemptLimit says that nacks would make a message a dead letter.
	hasAttemptLimit atomic.Bool
	marker          atomic.Pointer[rowState] // the start marker as last seen
	// unfilled has the partitions in which the last check has left messages unapplied.
	unfilled atomic.Pointer[map[uint32]bool]
}

// run is one membership.
func (w *worker) run(ctx context.Context, opts []client.SubscriberOption) error {
	sub, err := w.c.Subscribe(ctx, w.s.cfg.Subscription, opts...)
	if err != nil {
		return err
	}
	state, err := w.look(ctx)
	if err != nil {
		return err
	}
	if err := w.s.adoptMode(ctx, state); err != nil {
		return err
	}
	if err := w.start(ctx, state); err != nil {
		return err
	}
	if w.s.isKeyOrdered {
		// No delivery shows that earlier messages of its key are missing.
		if err := w.catchUp(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() { cancel(w.watch(ctx)) })
	err = clientinfo.RunPartial(ctx, sub, w.s.cfg.MaxBatch, func(ctx context.Context, batch any) (time.Duration, error) {
		return w.deliver(ctx, batch.([]*client.Message), cancel)
	})
	return cmp.Or(err, context.Cause(ctx))
}

// deliver is the clientinfo.PartialHandler. It calls stop if the failure is not a message's.
func (w *worker) deliver(ctx context.Context, messages []*client.Message, stop func(error)) (time.Duration, error) {
	p, err := w.handle(ctx, messages)
	for _, m := range messages[:p.done] {
		m.Ack()
	}
	failed, isOfMessage := errors.AsType[*messageError](err)
	switch {
	case err == nil || ctx.Err() != nil:
	case errors.Is(err, errLocked):
		return lockedPause, nil
	case errors.Is(err, errBlocked) && w.hasAttemptLimit.Load(): // this message is not at fault
		return checkInterval, nil
	case errors.Is(err, errBlocked): // the subscription's status then shows the error
		messages[0].NackWithError(checkInterval, err)
	case isOfMessage:
		failed.settle(messages[failed.index])
		return 0, failed.err
	default:
		// This uses no attempt, so that an unreachable database does not dead-letter messages.
		stop(err)
	}
	return 0, nil
}

// look asks whether the subscription has a filter, and whether it is still the one of the rows.
func (w *worker) look(ctx context.Context) (*tapedeckv1.GetSubscriptionResponse, error) {
	req := &tapedeckv1.GetSubscriptionRequest{Subscription: w.s.cfg.Subscription, IncludeGivenUp: true}
	r, err := w.c.GetSubscription(ctx, req)
	if err != nil {
		return nil, err
	}
	if r.GetSubscriptionId() != w.s.cfg.SubscriptionID {
		return nil, fmt.Errorf("subscription %s: %w", w.s.cfg.Subscription, ErrReplaced)
	}
	w.hasFilter.Store(r.GetFilter() != "")
	w.hasAttemptLimit.Store(r.GetMaxDeliveryAttempts() > 0)
	return r, nil
}

// handle applies the first messages of a partition, after any missing ones before them.
func (w *worker) handle(ctx context.Context, messages []*client.Message) (progress, error) {
	first := messages[0]
	if w.s.isKeyOrdered && w.isUnfilled(first.Partition) { // a missing message may have the same key
		return progress{}, errLocked
	}
	p, err := w.apply(ctx, w.gate.shared, messages, first.Offset)
	if errors.Is(err, errNotStarted) {
		p, err = w.restartAndApply(ctx, messages)
	}
	var gap *GapError
	if !errors.As(err, &gap) {
		return p, err
	}
	c, err := w.compare(ctx)
	if err != nil {
		return progress{}, err
	}
	end, err := w.fill(ctx, w.gate.shared, first, gap.From, w.leftOutOf(ctx, c, first.Partition, gap.From))
	if err != nil {
		return progress{}, err
	}
	return w.apply(ctx, w.gate.shared, messages, end) // fill has found no other message before them
}

func (w *worker) isUnfilled(partition uint32) bool {
	unfilled := w.unfilled.Load()
	return unfilled != nil && (*unfilled)[partition]
}

func (w *worker) restartAndApply(ctx context.Context, messages []*client.Message) (progress, error) {
	sub, err := w.look(ctx)
	if err != nil {
		return progress{}, err
	}
	if err := w.start(ctx, sub); err != nil {
		return progress{}, err
	}
	return w.apply(ctx, w.gate.shared, messages, messages[0].Offset)
}

// apply is Store.apply with the worker's handler.
func (w *worker) apply(ctx context.Context, enter entry, messages []*client.Message, over uint64) (progress, error) {
	leave, err := enter(ctx)
	if err != nil {
		return progress{}, err
	}
	defer leave()
	b := batch{messages: messages, handler: w.f, over: over, allowsGaps: w.hasFilter.Load()}
	if b.allowsGaps {
		b.over = 0
	}
	p, err := w.s.apply(ctx, b)
	if p.done > 0 {
		w.useful.Store(true)
	}
	return p, err
}

// fill applies [from, to.Offset), which the broker takes for done and the
// database does not know. What retention took of it is told and left out.
// It returns the offset from which there is no message for the subscription before to: compaction has
// removed them, they were redriven only to another subscription, or they are left out.
func (w *worker) fill(ctx context.Context, enter entry, to *client.Message, from uint64, left leftOut) (uint64, error) {
	_, name, _ := strings.Cut(w.s.cfg.Subscription, "/")
	// fetched is ahead of from after a fetch that ends with messages for others.
	var fetched uint64
	for count := uint64(1); left.next(max(from, fetched)) < to.Offset; count = fillAtOnce { // most gaps are empty
		at := left.next(max(from, fetched))
		r, err := w.c.Fetch(ctx, client.FetchRequest{Topic: to.Topic, Partition: to.Partition, Offset: at,
			MaxMessages: uint32(min(to.Offset-at, count)), Wait: fillWait, Subscription: name})
		var refused *client.Error
		switch {
		case errors.As(err, &refused) && refused.Reason == client.ReasonOffsetTooOld && refused.Start > at:
			start := min(refused.Start, to.Offset)
			if err := w.skip(ctx, to, at, start); err != nil {
				return 0, err
			}
			from = start
			continue
		case err != nil:
			return 0, fmt.Errorf("fetch partition %d from offset %d, which was not applied: %w", to.Partition, from, err)
		case len(r.Messages) == 0 && r.Next >= to.Offset: // the log ends with a gap
			return from, nil
		case len(r.Messages) == 0 && r.Next <= at:
			return 0, fmt.Errorf("partition %d: offset %d was not applied and cannot be read now", to.Partition, at)
		}
		fetched = r.Next
		for _, m := range r.Messages {
			if m.Offset >= to.Offset {
				return from, nil
			}
			if m.Offset < from || left.next(m.Offset) != m.Offset {
				continue
			}
			m.Generation = to.Generation
			p, err := w.apply(ctx, enter, []*client.Message{m}, from)
			if errors.As(err, new(*messageError)) && ctx.Err() == nil {
				return 0, w.reportBlocked(ctx, m, from, err)
			}
			if err != nil {
				return 0, err
			}
			from = p.next // another member may fill the same gap
		}
	}
	return from, nil
}

// skip moves the row over [from, to), which is gone.
func (w *worker) skip(ctx context.Context, m *client.Message, from, to uint64) error {
	w.s.reportSkipped(ctx, m.Partition, from, to)
	return w.pass(ctx, m, 0, to)
}

// pass moves the row of a message's partition over [from, to), which has nothing to apply.
func (w *worker) pass(ctx context.Context, m *client.Message, from, to uint64) error {
	if w.s.isKeyOrdered {
		return w.s.raiseRow(ctx, m.Partition, to)
	}
	last := &client.Message{Topic: m.Topic, Partition: m.Partition, Offset: to - 1, Generation: m.Generation}
	nothing := func(context.Context, *sql.Tx, *client.Message) error { return nil }
	_, err := w.s.apply(ctx, batch{messages: []*client.Message{last}, handler: nothing, over: from})
	return err
}
