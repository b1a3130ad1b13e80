package client

import (
	"context"

	"github.com/tapedeck/tapedeck/core/call"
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
	return s.run(ctx, maxMessages, true, func(ctx context.Context, j job) error { return s.handleBatch(ctx, j, f) })
}

func (s *Subscriber) handleBatch(ctx context.Context, j job, f func(context.Context, []*Message) error) error {
	if ctx.Err() != nil {
		return nil
	}
	out, messages := make([]handedOut, len(j.ds)), make([]*Message, 0, len(j.ds))
	for i := range j.ds {
		if s.recalls.Load() == j.recalls || s.counts(&j.ds[i]) {
			messages = append(messages, out[len(messages)].fill(s, &j.ds[i]))
		}
	}
	if out = out[:len(messages)]; len(out) == 0 {
		return nil
	}
	if err := f(ctx, messages); err != nil {
		if ctx.Err() != nil {
			return err
		}
		detail := call.NackDetail{Error: errorText(err)}
		for i := range out {
			out[i].r.nack(0, detail)
		}
		return s.handlerFailed(err)
	}
	now := s.c.now()
	s.mu.Lock()
	defer s.settle()
	for i := range out {
		if r := &out[i].r; !r.told.Swap(true) {
			s.s.Processed(now, *r.d)
		}
	}
	return nil
}
