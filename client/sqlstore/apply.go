package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
)

const (
	// tries bounds how often a transaction is begun anew because of errAgain.
	tries = 5
	// conflictTries bounds the transactions for a message that the database rolls back in favor of others.
	conflictTries = 20
	// doubtTries bounds the transactions for a message that lose their connection or the result of their commit.
	// An outage also fails the next transaction before its handler runs. If it does not, the message is the cause.
	doubtTries = 3
	// batchTime is the time after which a transaction takes no further message. It bounds how long locks are held,
	// how much work is repeated after a failure, and how long a shutdown or a handover waits.
	batchTime = 100 * time.Millisecond
)

var (
	// errAgain: the row changed between two statements; the whole is to be done again.
	errAgain = errors.New("the cursor row was changed concurrently")
	// errLocked means that another worker's transaction has the partition's row, or one of the messages.
	errLocked = errors.New("another transaction is applying the partition's messages")
)

// batch is messages of one partition, in order, of which one transaction applies the first ones.
type batch struct {
	messages []*client.Message
	handler  Handler
	// over is the offset from which there is nothing to apply before the first message. The row may be at any of those.
	over uint64
	// allowsGaps says that the subscription has a filter.
	allowsGaps bool
	// lostAfter is how long the last transaction had taken when it found its connection lost.
	lostAfter time.Duration
}

// progress is what became of a batch.
type progress struct {
	done    int // so many of the first messages may be acked
	outcome Outcome
	next    uint64 // the offset of the next message to apply, as far as it is known
	// isAcked says that the last handler has called Ack.
	isAcked bool
}

// messageError is a failure that a message has caused, and that therefore uses an attempt.
type messageError struct {
	index int   // in the batch
	err   error // nil if the handler has only nacked the message
	nack  clientinfo.Settlement
}

func (e *messageError) Error() string { return e.Unwrap().Error() }

func (e *messageError) Unwrap() error {
	switch {
	case e.err != nil:
		return e.err
	case e.nack.Detail.Error != "":
		return fmt.Errorf("%w: %s", ErrNacked, e.nack.Detail.Error)
	}
	return ErrNacked
}

func (s *Store) check(m *client.Message) error {
	switch {
	case m.Topic != s.topic:
		return fmt.Errorf("the message is from topic %q, not from subscription %s", m.Topic, s.cfg.Subscription)
	case !s.isKeyOrdered && (m.Generation == 0 || m.Generation > math.MaxInt64):
		return fmt.Errorf("generation %d: the message was not delivered by a subscription", m.Generation)
	case m.Offset >= math.MaxInt64:
		return fmt.Errorf("offset %d is too large for the cursor table", m.Offset)
	}
	return nil
}

// apply commits the first messages of a batch. It may return progress together with a *messageError, which is then
// about the next message.
func (s *Store) apply(ctx context.Context, b batch) (progress, error) {
	if err := s.check(b.messages[0]); err != nil {
		return progress{}, err
	}
	var failure *messageError // of the message after b.messages
	var conflicts, doubts, races int
	for {
		began := time.Now()
		p, handled, err := s.attempt(ctx, &b)
		if errors.Is(err, errConnectionLost) {
			b.lostAfter = time.Since(began)
		}
		if err == nil && failure != nil && p.done == failure.index {
			return p, failure
		}
		if err == nil || ctx.Err() != nil {
			return p, err
		}
		failed, isOfMessage := errors.AsType[*messageError](err)
		_, isOfCommit := errors.AsType[commitError](err)
		isConflict := classify(err) == classConflict
		isInDoubt := errors.Is(err, errConnectionLost) || (isOfCommit && classify(err) == classUnknown)
		switch {
		case classify(err) == classUnavailable && isOfMessage:
			return progress{}, failed.err
		case classify(err) == classUnavailable:
			return progress{}, err
		case isConflict && conflicts < conflictTries:
			conflicts++
			b.messages = b.messages[:max(1, handled/2)]
			clientinfo.Sleep(ctx, racePause*time.Duration(conflicts))
		case (isInDoubt || isOfCommit) && handled > 1:
			// Any of the messages can be the cause. If the commit took effect, the next transaction finds that out.
			b.messages = b.messages[:handled/2]
		case isInDoubt && handled == 1 && doubts < doubtTries-1:
			doubts++
			b.messages = b.messages[:1]
		case isOfMessage && failed.index > 0:
			failure = failed
			b.messages = b.messages[:failed.index]
		case (isInDoubt || isOfCommit) && handled == 1:
			return progress{}, &messageError{err: err}
		case isOfMessage:
			return progress{}, failed
		case (isInDoubt || errors.Is(err, errAgain)) && races < tries:
			races++
			if p, err := s.skipApplied(ctx, &b); err != nil || p.done > 0 {
				return p, err
			}
		default:
			return progress{}, err
		}
	}
}

// attempt is one transaction. It also returns the number of handler calls.
func (s *Store) attempt(ctx context.Context, b *batch) (p progress, handled int, err error) {
	claim, finish := s.claimCursor, s.finishCursor
	if s.isKeyOrdered {
		claim, finish = s.claimOffsets, s.finishOffsets
	}
	// A worker that returns was not frozen for good. Its handler may be slow, and would then never commit.
	maxIdle := min(max(s.cfg.IdleTimeout, 2*b.lostAfter), maxIdleTimeout)
	err = s.transact(ctx, s.cfg.Tx, maxIdle, func(t *transaction) error {
		// The write comes first: it takes the lock, so what is read after it stays.
		err := t.withoutWaiting(ctx, func() (err error) {
			p, err = claim(ctx, t, b)
			return err
		})
		if err != nil || p.outcome == Repeated {
			return err
		}
		claimed := b.messages[:p.done]
		err = t.guardRollback(ctx, func() (err error) {
			handled, p.isAcked, err = callHandlers(ctx, t, b.handler, claimed)
			return err
		})
		if err != nil {
			return err
		}
		p.done = handled
		p.next = claimed[handled-1].Offset + 1
		if err := finish(ctx, t, claimed, handled); err != nil {
			// On PostgreSQL, this is how an error that a handler has ignored shows.
			return commitError{err}
		}
		return nil
	})
	if err != nil {
		return progress{}, handled, err
	}
	return p, handled, nil
}

// callHandlers returns the number of calls, which is at least one, and whether the last one has acked its message.
func callHandlers(ctx context.Context, t *transaction, f Handler, messages []*client.Message) (int, bool, error) {
	began := time.Now()
	for i := 0; ; i++ {
		// An ack before the commit could lose the message, and so could a commit after a nack.
		m, result := clientinfo.Intercept(ctx, messages[i])
		err := f(ctx, t.Tx, m.(*client.Message))
		asked := result()
		switch {
		case asked.IsNacked:
			return i + 1, false, &messageError{index: i, err: err, nack: asked}
		case err != nil:
			return i + 1, false, &messageError{index: i, err: err}
		case i+1 == len(messages) || time.Since(began) >= batchTime:
			return i + 1, asked.IsAcked, nil
		}
	}
}

// settle nacks the message as its handler has asked, or else with the error.
func (e *messageError) settle(m *client.Message) {
	if e.nack.IsNacked {
		clientinfo.Settle(m, e.nack)
		return
	}
	m.NackWithError(0, e.err)
}
