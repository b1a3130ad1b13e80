package client

import (
	"context"

	"github.com/tapedeck/tapedeck/core/model"
)

// RunBatch is Run with a handler that takes up to maxMessages at a time. It does not wait for a batch
// to fill, and WithBuffer also limits the size. Messages of one partition are in order. With
// WithConcurrency, a partition has one batch in progress at a time, unless the subscription is shared
// and not key-ordered.
//
// When f returns nil, RunBatch acks the messages that f has neither acked nor nacked. When f returns an
// error, it nacks them and returns the error. That counts an attempt for the first message of each
// partition in ordered mode, for the first of each key with key ordering, and otherwise for all. To fail
// one message, call its Nack and return nil. The slice and the messages stay valid after f returns.
func (s *Subscriber) RunBatch(ctx context.Context, maxMessages int, f func(context.Context, []*Message) error) error {
	if f == nil {
		return missing("f", "a batch handler")
	}
	if maxMessages < 1 {
		return fromModel(model.Invalid("maxMessages", "is %d; use at least 1", maxMessages), false)
	}
	r := &run{s: s, jobSize: maxMessages, batched: true}
	r.call = func(ctx context.Context, out []handedOut) error {
		messages := make([]*Message, len(out))
		for i := range out {
			messages[i] = &out[i].m
		}
		return f(ctx, messages)
	}
	return r.start(ctx)
}
