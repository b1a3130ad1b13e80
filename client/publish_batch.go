package client

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// BatchError reports that some messages of PublishBatch failed. The others are stored. A failed
// message may be stored too, if its error is an *Error with Maybe set.
type BatchError struct {
	// Errors has an element for each message, which is nil if the message is stored.
	Errors []error
}

// Error implements error.
func (e *BatchError) Error() string {
	failed := e.Unwrap()
	if len(failed) == 0 {
		return "no message failed"
	}
	return fmt.Sprintf("%d of %d messages failed; the first: %v", len(failed), len(e.Errors), failed[0])
}

// Unwrap returns the errors of the failed messages, for errors.Is and errors.As.
func (e *BatchError) Unwrap() []error {
	return slices.DeleteFunc(slices.Clone(e.Errors), func(err error) bool { return err == nil })
}

// batchResults collects the results of one call of PublishBatch.
type batchResults struct {
	results []Result
	errors  []error
	left    atomic.Int64
	done    chan struct{}
}

func (b *batchResults) set(i int, r Result, err error) {
	if b.results[i], b.errors[i] = r, err; b.left.Add(-1) == 0 {
		close(b.done)
	}
}

// PublishBatch stores messages as Publish does, and returns their results in the same order once all
// have one. Messages of one key are stored in the order of the slice. For throughput, call it from
// several goroutines.
//
// If a message is invalid, none is published. Otherwise the call is not atomic: a *BatchError says
// which messages failed, and later messages of their keys may be stored. If ctx ends first, any of
// them may be stored, and the producer may still read their keys and payloads.
func (p *Producer) PublishBatch(ctx context.Context, messages []*Message) ([]Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, wrap(err)
	}
	if len(messages) == 0 {
		return nil, nil
	}
	encoded, limit := make([]batch.Message, len(messages)), p.MaxMessageBytes()
	for i, m := range messages {
		if m.check("") != nil {
			return nil, m.check(fmt.Sprintf("messages[%d]", i))
		}
		if encoded[i] = m.encode(); encoded[i].Check("message", limit) != nil {
			return nil, p.reject(&encoded[i], fmt.Sprintf("messages[%d]", i), limit)
		}
	}
	all := &batchResults{results: make([]Result, len(messages)), errors: make([]error, len(messages)),
		done: make(chan struct{})}
	all.left.Store(int64(len(messages)))
	p.acceptAll(ctx, encoded, all)
	select {
	case <-all.done:
	case <-ctx.Done():
		if all.left.Load() > 0 {
			return nil, abandoned(ctx)
		}
	}
	if slices.ContainsFunc(all.errors, func(err error) bool { return err != nil }) {
		return all.results, &BatchError{all.errors}
	}
	return all.results, nil
}

// reject returns the error of an invalid message. The topic's size limit may have been raised, so the
// producer reads it again.
func (p *Producer) reject(m *batch.Message, field string, limit int) error {
	p.mu.Lock()
	p.s.Rejected(p.c.now())
	p.mu.Unlock()
	p.nudge()
	return fromModel(m.Check(field, limit), false)
}

// acceptAll stops at the first message that is not accepted, so that no later one overtakes it.
func (p *Producer) acceptAll(ctx context.Context, messages []batch.Message, all *batchResults) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var err error
	for i := range messages {
		if err == nil {
			err = p.accept(ctx, waiting{all: all, index: i}, func(token uint64) *model.Error {
				return p.s.Add(p.c.now(), messages[i], token)
			})
		}
		if err != nil {
			all.set(i, Result{}, err)
		}
	}
}
