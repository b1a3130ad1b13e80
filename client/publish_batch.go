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

// batchResults collects the results of one call of Publish or PublishBatch.
type batchResults struct {
	results []Result
	errors  []error
	left    atomic.Int64
	done    chan struct{}
}

func newBatchResults(count int) *batchResults {
	b := &batchResults{results: make([]Result, count), errors: make([]error, count), done: make(chan struct{})}
	b.left.Store(int64(count))
	return b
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
// them may be stored. Once PublishBatch has returned, the caller may reuse the messages' memory.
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
	all := newBatchResults(len(messages))
	if err := p.publishAndWait(ctx, encoded, all); err != nil {
		return nil, err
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

// publishAndWait fails if ctx ends before all messages have their results. The producer then copies
// the pending ones, which spares all other calls a copy.
func (p *Producer) publishAndWait(ctx context.Context, messages []batch.Message, all *batchResults) error {
	p.mu.Lock()
	first := p.s.Accepted() + 1
	p.acceptAll(ctx, messages, all)
	last := p.s.Accepted()
	p.mu.Unlock()
	select {
	case <-all.done:
		return nil
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if all.left.Load() == 0 {
		return nil
	}
	p.s.Copy(first, last)
	return abandoned(ctx)
}

// acceptAll stops at the first message that is not accepted, so that no later one overtakes it; mu is held.
func (p *Producer) acceptAll(ctx context.Context, messages []batch.Message, all *batchResults) {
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
