package client

import (
	"context"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// WithBatchWait lets RunBatch wait for a full batch, until its oldest message was published that long ago. A backlog
// therefore does not wait. If this machine's clock is ahead of the broker's, the wait is shorter by the difference.
// The default is 0. Run and Messages refuse the option.
func WithBatchWait(d time.Duration) SubscriberOption {
	return func(c *subscriberConfig) { c.batchWait = d }
}

func (c *subscriberConfig) refuseBatchWait() error {
	if c.batchWait == 0 {
		return nil
	}
	return fromModel(model.Invalid("WithBatchWait", "applies only to RunBatch"), false)
}

// RunBatch is Run with a handler that takes up to maxMessages at a time. A batch is formed when a handler
// becomes free, from the buffered messages, so WithBuffer also limits its size. Without WithBatchWait, it does not
// wait for more. A batch can span partitions, and the messages of each are in order.
//
// With WithConcurrency, a partition has one batch in progress at a time, unless the subscription is shared
// and not key-ordered. Without WithBatchWait, the handlers then divide the partitions evenly.
//
// When f returns nil, RunBatch acks the messages that f has neither acked nor nacked. When f returns an
// error, it nacks them and returns the error. That counts an attempt for the first message of each
// partition in ordered mode, for the first of each key with key ordering, and otherwise for all. The messages
// then come in smaller batches, and alone on their last attempt, so that a bad one takes no good one along.
// To fail one message, call its Nack and return nil. The slice and the messages stay valid after f returns.
func (s *Subscriber) RunBatch(ctx context.Context, maxMessages int, f func(context.Context, []*Message) error) error {
	if f == nil {
		return missing("f", "a batch handler")
	}
	if maxMessages < 1 {
		return fromModel(model.Invalid("maxMessages", "is %d; use at least 1", maxMessages), false)
	}
	if wait := s.cfg.batchWait; wait < 0 {
		return fromModel(model.Invalid("WithBatchWait", "is %v; use a positive time, or 0 not to wait", wait), false)
	}
	batch := &batching{maxMessages: maxMessages, wait: s.cfg.batchWait, concurrency: max(s.cfg.concurrency, 1)}
	r := &run{s: s, batch: batch}
	r.call = func(ctx context.Context, out []handedOut) error {
		messages := make([]*Message, len(out))
		for i := range out {
			messages[i] = &out[i].m
		}
		return f(ctx, messages)
	}
	return r.start(ctx)
}

// endBatch lets the session size the next batches by the outcome of a call. mu is held.
func (s *Subscriber) endBatch(messages []handedOut, hasFailed bool) {
	unsettled := make([]*session.Delivery, 0, len(messages))
	for i := range messages {
		if r := &messages[i].r; !r.told {
			unsettled = append(unsettled, r.d)
		}
	}
	s.s.EndBatch(unsettled, hasFailed)
	s.batch.floor.Store(int64(s.s.BatchFloor()))
}
