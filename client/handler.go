package client

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/session"
)

// Causes with which a handler's context ends; see context.Cause.
var (
	// ErrLeaseLost means that an operator has skipped the message, or that another member may get its key: the time
	// for a handover is up, or the subscriber has not reached its coordinator in time. An error that the handler then
	// returns uses no attempt.
	ErrLeaseLost = errors.New("the message may be delivered to another member")
	// ErrMaxExtension means that the handler has run for longer than WithMaxExtension allows.
	ErrMaxExtension = errors.New("the handler has exceeded the limit on lease extension")
)

// WithMaxExtension limits how long a handler may work on a message, or on a batch. By default there is no limit, so a
// handler that hangs blocks its partition or key for as long as the process lives.
//
// At the limit the subscriber cancels the handler's context and nacks the message, which uses an attempt. Run and
// RunBatch then go on without waiting for that call, so it can overlap with later ones, and tell WithContinueOnError
// or else WithTrouble. A Messages loop cannot go on: the subscriber leaves, and the loop ends with ErrMaxExtension.
func WithMaxExtension(limit time.Duration) SubscriberOption {
	return func(c *subscriberConfig) { c.maxExtension = limit }
}

// Context returns the context of the handler that received the message, also in a Messages loop. It ends with
// ErrLeaseLost or ErrMaxExtension when the work should stop. If a loop's body has called Context and that has ended,
// the loop does not ack the message, which comes again without using an attempt.
func (m *Message) Context() context.Context {
	if m.from == nil {
		return context.Background()
	}
	m.from.watchesContext.Store(true)
	return m.from.ctx
}

// handler is a goroutine that passes messages to the user's code. Subscriber.mu guards it.
type handler struct {
	parent context.Context
	// scope serves all calls until its context is canceled, because one per message would cost more than most handlers.
	scope  *callScope
	cancel context.CancelCauseFunc
	// onAbandon takes over from a call that nobody waits for any more. It runs with mu held.
	onAbandon func(cause error)
	abandoned bool

	// The call in progress.
	messages    []handedOut
	started     model.Mono
	interrupted bool // the context was canceled with ErrLeaseLost
	index       int  // in Subscriber.running
	// heldNacks are those of a key-ordered batch. Sent at once, they would pass the key to another member while the
	// call is still at its later messages.
	heldNacks []heldNack
	settled   func(index int, isAcked bool) // see clienthook.HandlerObserver; usually nil
}

// callScope is what the messages of consecutive calls have in common. It does not change.
type callScope struct {
	s       *Subscriber
	handler *handler
	ctx     context.Context
	// interception is set, in place of s and handler, for a message whose Ack and Nack are only recorded.
	interception *interception
}

type heldNack struct {
	d      *session.Delivery
	delay  time.Duration
	detail call.NackDetail
}

// close frees the context.
func (h *handler) close() {
	if h.cancel != nil {
		h.cancel(nil)
	}
}

// startCall waits until the deliveries may be handled, and returns the messages of those that still count. They are
// stored in room, which must be as long. mu is held. If there are any messages, startCall has unlocked it, and the
// caller must end the call.
func (s *Subscriber) startCall(h *handler, ds []session.Delivery, room []handedOut) []handedOut {
	for len(ds) > 0 && s.startsCalls(h) {
		var admitted []handedOut
		admitted, ds = s.admit(h, ds, room)
		if len(admitted) > 0 {
			s.releaseAfterStart(h)
			s.prepareCall(h, admitted)
			return admitted
		}
		if len(ds) > 0 {
			changed := s.nextChange()
			s.settle()
			select {
			case <-changed:
			case <-h.parent.Done():
			}
			s.mu.Lock()
		}
	}
	return nil
}

// startsCalls reports whether neither the handler nor the subscriber is ending. mu is held.
func (s *Subscriber) startsCalls(h *handler) bool {
	return h.parent.Err() == nil && !s.stopping && s.s.Err() == nil
}

// prepareCall fills in the messages of a call that has started. mu is not held.
func (s *Subscriber) prepareCall(h *handler, messages []handedOut) {
	for i := range messages {
		messages[i].m.deliver(s.topic, messages[i].r.d)
	}
	if s.c.cfg.observe != nil {
		s.observeCall(h, messages)
	}
}

func (s *Subscriber) observeCall(h *handler, messages []handedOut) {
	cfg := &s.cfg.session
	observed := clientinfo.HandlerCall{Subscription: cfg.Subscription, Member: s.Member()}
	for i := range messages {
		m := &messages[i].m
		observed.Messages = append(observed.Messages, clientinfo.HandledMessage{
			Partition:  m.Partition,
			Offset:     m.Offset,
			Key:        string(m.Key),
			KeepsOrder: !cfg.Shared || (cfg.KeyOrdered && len(m.Key) > 0),
		})
	}
	settled := s.c.cfg.observe(messages[0].r.ctx, observed)
	s.mu.Lock()
	defer s.mu.Unlock()
	h.settled = settled
}

// admit starts a call with all deliveries that count, or returns those that must wait. mu is held.
func (s *Subscriber) admit(h *handler, ds []session.Delivery, room []handedOut) (
	admitted []handedOut, waiting []session.Delivery,
) {
	if s.assignment.delays(ds) {
		return nil, ds
	}
	if h.scope == nil || h.interrupted {
		h.scope = &callScope{s: s, handler: h}
		h.scope.ctx, h.cancel = context.WithCancelCause(h.parent)
		h.interrupted = false
	}
	now, count, hasSkipped := s.c.now(), 0, false
	for i := range ds {
		switch s.s.Start(now, &ds[i]) {
		case session.Postponed: // a batch waits as a whole
			for j := range count {
				s.s.Interrupt(now, room[j].r.d)
				waiting = append(waiting, *room[j].r.d)
			}
			return nil, append(waiting, ds[i:]...)
		case session.Admitted:
			room[count].bind(h.scope, &ds[i], count)
			count++
		case session.Skipped:
			hasSkipped = true
		}
	}
	if count > 0 && hasSkipped {
		s.nudge() // the buffer has more room
	}
	if count > 0 {
		h.messages, h.started, h.index = room[:count], now, len(s.running)
		s.running = append(s.running, h)
		s.s.BeginCall(now)
	}
	return room[:count], nil
}

// releaseAfterStart unlocks mu, and has the loop wake up for a new call's limits and for the previous call's ack.
func (s *Subscriber) releaseAfterStart(h *handler) {
	leaseEnd, limit := s.limitsOf(h)
	s.unlockAndWake(min(leaseEnd, limit, s.s.Next()))
}

// callOutcome is what the end of a call means for its messages that are neither acked nor nacked.
type callOutcome uint8

const (
	callSucceeded callOutcome = iota
	callFailed
	callStopped // with the subscriber; they come again without using an attempt
)

// endCall settles a call's messages. If the call has failed after an interruption, it returns them for another call
// instead. It does nothing after the handler was abandoned. It locks mu, so that the next call can start without
// another lock; the caller goes on with startCall or settle.
func (s *Subscriber) endCall(h *handler, outcome callOutcome, failure string) (again []session.Delivery, counts bool) {
	s.mu.Lock()
	switch {
	case h.abandoned:
		s.abandoned--
	case outcome == callFailed && h.interrupted:
		again = s.interruptCall(h)
	default:
		s.settleCall(h, outcome, failure)
		counts = true
	}
	s.noteAssignment(s.s.AssignmentChanges())
	return again, counts
}

// settleCall ends a call. mu is held.
func (s *Subscriber) settleCall(h *handler, outcome callOutcome, failure string) {
	messages := s.removeCall(h)
	if s.batch != nil && outcome != callStopped {
		s.endBatch(messages, outcome == callFailed)
	}
	for i := range messages {
		r := &messages[i].r
		switch {
		case r.told, outcome == callStopped:
		case outcome == callSucceeded, r.isAckHeld:
			r.noteSettled(true)
			s.s.Processed(s.now, *r.d)
		default:
			r.noteSettled(false)
			s.s.NackWith(s.c.now(), *r.d, 0, call.NackDetail{Error: failure})
		}
	}
	h.settled = nil
}

func (s *Subscriber) interruptCall(h *handler) (again []session.Delivery) {
	messages := s.removeCall(h)
	for i := range messages {
		if r := &messages[i].r; !r.told {
			r.told = true
			s.s.Interrupt(s.now, r.d)
			again = append(again, *r.d)
		}
	}
	h.settled = nil
	return again
}

func (s *Subscriber) removeCall(h *handler) []handedOut {
	last := len(s.running) - 1
	if h.index != last {
		s.running[h.index] = s.running[last]
		s.running[h.index].index = h.index
	}
	s.running[last] = nil
	s.running = s.running[:last]
	s.s.EndCall(s.c.now(), h.started, len(h.messages))

	for _, n := range h.heldNacks {
		s.s.NackWith(s.c.now(), *n.d, n.delay, n.detail)
	}
	messages := h.messages
	h.messages, h.heldNacks = nil, nil
	return messages
}

// limitsOf returns when a call is to be interrupted, and when it is to be abandoned.
func (s *Subscriber) limitsOf(h *handler) (leaseEnd, limit model.Mono) {
	leaseEnd, limit = model.Never, model.Never
	for i := range h.messages {
		if r := &h.messages[i].r; !r.told && !h.interrupted {
			leaseEnd = min(leaseEnd, s.s.HandlerDeadline(r.d))
		}
	}
	if s.cfg.maxExtension > 0 {
		limit = h.started.Add(s.cfg.maxExtension)
	}
	return leaseEnd, limit
}

// enforceLimits cancels the calls whose time is up, and returns when the next one's is. mu is held.
func (s *Subscriber) enforceLimits(now model.Mono) model.Mono {
	next := model.Never
	for i := len(s.running) - 1; i >= 0; i-- { // backwards, because abandon moves the last call
		h := s.running[i]
		leaseEnd, limit := s.limitsOf(h)
		switch {
		case now >= limit:
			s.abandon(h, callFailed, ErrMaxExtension)
		case now >= leaseEnd:
			h.interrupted = true
			h.cancel(ErrLeaseLost)
			next = min(next, limit)
		default:
			next = min(next, leaseEnd, limit)
		}
	}
	return next
}

// abandon ends a call without waiting for the user's code. mu is held.
func (s *Subscriber) abandon(h *handler, outcome callOutcome, cause error) {
	h.abandoned = true
	s.abandoned++
	h.cancel(cause)
	s.settleCall(h, outcome, cause.Error())
	h.onAbandon(cause)
}

// receipt is what a message needs to be acked by. Subscriber.mu guards what changes.
type receipt struct {
	*callScope
	d     *session.Delivery
	watch *session.AckWatch // see AckAndWait
	index int32             // in the handler's call
	told  bool              // acked or given back
	// In a key-ordered batch, an ack is held while an earlier message of its key is open or nacked. The broker would
	// otherwise redeliver that message without this one.
	isAckHeld  bool
	isNackHeld bool // see handler.heldNacks

	watchesContext atomic.Bool // see Message.Context
}

// handedOut is a message and its receipt: one allocation.
type handedOut struct {
	m Message
	r receipt
}

// bind makes out the message at an index of a call.
func (out *handedOut) bind(scope *callScope, d *session.Delivery, index int) {
	out.r.callScope = scope
	out.r.d = d
	out.r.index = int32(index)
	out.m.from = &out.r
}

// noteSettled precedes the message's ack or nack. Subscriber.mu is held.
func (r *receipt) noteSettled(isAcked bool) {
	r.told = true
	if r.handler.settled != nil {
		r.handler.settled(int(r.index), isAcked)
	}
}

func (r *receipt) ack() {
	if r.interception != nil {
		r.interception.record(clientinfo.Settlement{IsAcked: true})
		return
	}
	r.s.mu.Lock()
	defer r.s.settle()
	if r.told {
		return
	}
	if r.unackedPredecessor() != nil {
		r.isAckHeld = true
		return
	}
	r.noteSettled(true)
	r.s.s.Processed(r.s.now, *r.d)
}

// unackedPredecessor returns the previous message of the same key in a key-ordered batch, unless that is acked.
func (r *receipt) unackedPredecessor() *receipt {
	key, batch := r.d.Message.Key, r.handler.messages
	isRunning := int(r.index) < len(batch) && &batch[r.index].r == r
	if !r.s.cfg.session.KeyOrdered || len(key) == 0 || !isRunning {
		return nil
	}
	for i := r.index - 1; i >= 0; i-- {
		other := &batch[i].r
		if other.d.Partition != r.d.Partition || !bytes.Equal(other.d.Message.Key, key) {
			continue
		}
		if isAcked := other.told && !other.isNackHeld; isAcked {
			return nil
		}
		return other
	}
	return nil
}

// followsNack reports whether an earlier message of the same key in a key-ordered batch was nacked.
func (r *receipt) followsNack() bool {
	for other := r.unackedPredecessor(); other != nil; other = other.unackedPredecessor() {
		if other.isNackHeld {
			return true
		}
	}
	return false
}

func (r *receipt) nack(delay time.Duration, detail call.NackDetail) {
	if r.interception != nil {
		r.interception.record(clientinfo.Settlement{IsNacked: true, Delay: delay, Detail: detail})
		return
	}
	r.s.mu.Lock()
	defer r.s.settle()
	if r.told || r.isAckHeld {
		return
	}
	r.noteSettled(false)
	if h := r.handler; r.s.cfg.session.KeyOrdered && len(h.messages) > 1 {
		r.isNackHeld = true
		h.heldNacks = append(h.heldNacks, heldNack{d: r.d, delay: delay, detail: detail})
		return
	}
	r.s.s.NackWith(r.s.c.now(), *r.d, delay, detail)
}

// maxLease is the longest extension that a broker accepts.
const maxLease = 10 * time.Minute

func (r *receipt) extend(by time.Duration) {
	if r.interception != nil {
		r.interception.original.Extend(by)
		return
	}
	if by <= r.s.cfg.session.SessionTimeout {
		by = 0 // the lease could end before the next heartbeat
	}
	r.s.mu.Lock()
	defer r.s.settle()
	r.s.s.Extend(*r.d, min(by, maxLease))
}
