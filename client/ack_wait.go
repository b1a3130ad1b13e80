package client

import (
	"context"

	"github.com/tapedeck/tapedeck/core/model"
)

// AckAndWait is Ack, and waits until the broker has stored the ack. After nil, only a seek brings the message back.
// An error with ReasonFenced means that it comes again, or that a seek or another member has passed it. With key
// ordering, ReasonLeaseEnded means that it may come again. After any other error the ack may still take effect, and
// AckAndWait can be called again.
//
// In ordered mode, an ack also waits for the partition's earlier messages, so settle those of a batch first.
func (m *Message) AckAndWait(ctx context.Context) error {
	if m.from == nil {
		return fromModel(model.Errorf(model.FailedPrecondition, "the message was not received from a subscription"), false)
	}
	if m.from.interception != nil {
		return fromModel(model.Errorf(model.FailedPrecondition,
			"sqlstore acks the message after the commit, so its handler cannot wait for the ack"), false)
	}
	return m.from.ackAndWait(ctx)
}

func (r *receipt) ackAndWait(ctx context.Context) error {
	s := r.s
	s.mu.Lock()
	defer s.settle()
	if !r.told && r.followsNack() {
		return fromModel(model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0,
			"an earlier message of the key was nacked, so this one comes again"), false)
	}
	if !r.told {
		r.noteSettled(true)
		r.watch = s.s.ProcessedAndWatch(s.c.now(), *r.d)
	}
	if r.watch == nil {
		return fromModel(model.Errorf(model.FailedPrecondition, "the message was already acked or nacked"), false)
	}
	for !r.watch.Done {
		if err := s.whyNoAcks(ctx); err != nil {
			return err
		}
		changed := s.nextChange()
		s.settle()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	if r.watch.Err != nil {
		return fromModel(r.watch.Err, false)
	}
	return nil
}

// whyNoAcks returns the reason to stop waiting for an ack, or nil. mu is held.
func (s *Subscriber) whyNoAcks(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		err := wrap(ctx.Err())
		err.Maybe = true
		return err
	case s.s.Err() != nil:
		return fromModel(s.s.Err(), false)
	case s.hasLeft:
		return ErrClosed
	}
	return nil
}
