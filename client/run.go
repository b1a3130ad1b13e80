package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"

	"github.com/tapedeck/tapedeck/internal/session"
)

// maxAbandoned bounds the handler calls that have passed WithMaxExtension and still run. Each keeps a goroutine.
const maxAbandoned = 1000

var errHandlerExited = errors.New("the handler panicked or ended its goroutine")

// Messages are the subscription's, to be ranged over. A message is acked when
// the loop comes back for the next one, or by its Ack; the one at which the loop
// is left is not. That uses an attempt if the loop panics; before you return because
// of a message's failure, nack it. An error is the last thing yielded; when ctx ends, the loop
// just ends. Leaving the loop ends the membership.
func (s *Subscriber) Messages(ctx context.Context) iter.Seq2[*Message, error] {
	return func(yield func(*Message, error) bool) {
		err := s.cfg.refuseBatchWait()
		if err == nil {
			err = s.begin(ctx, 1, nil)
		}
		if err != nil {
			yield(nil, err)
			return
		}
		defer s.end()
		defer context.AfterFunc(ctx, s.drain)()
		// No other goroutine can go on in the loop's place, so the other members must.
		h := &handler{parent: ctx, onAbandon: func(error) { go s.end() }}
		defer h.close()
		for {
			ds, err := s.take(ctx, 1)
			if err != nil {
				yield(nil, err)
				return
			}
			if len(ds) == 0 {
				return
			}
			for len(ds) > 0 {
				var goesOn bool
				if ds, goesOn = s.yieldMessage(h, ds, yield); !goesOn {
					return
				}
			}
		}
	}
}

// yieldMessage runs the body of a Messages loop. It returns the delivery if that needs another call.
func (s *Subscriber) yieldMessage(h *handler, ds []session.Delivery, yield func(*Message, error) bool) (
	again []session.Delivery, goesOn bool,
) {
	room := make([]handedOut, 1)
	s.mu.Lock()
	messages := s.startCall(h, ds, room)
	if len(messages) == 0 {
		s.settle()
		return nil, true
	}
	r := &messages[0].r
	hasReturned := false
	defer func() {
		if !hasReturned {
			s.endCall(h, callFailed, errHandlerExited.Error())
			s.settle()
		}
	}()
	goesOn = yield(&messages[0].m, nil)
	hasReturned = true
	// A body that does not look at its context has finished its work, even if it has canceled the loop.
	mayHaveGivenUp := r.watchesContext.Load() && r.ctx.Err() != nil
	outcome := callSucceeded
	switch {
	case !goesOn, mayHaveGivenUp && h.parent.Err() != nil:
		outcome = callStopped
	case mayHaveGivenUp:
		outcome = callFailed // after an interruption, which uses no attempt
	}
	again, _ = s.endCall(h, outcome, "")
	s.settle()
	if goesOn && h.abandoned && errors.Is(context.Cause(r.ctx), ErrMaxExtension) {
		yield(nil, ErrMaxExtension)
	}
	return again, goesOn && !h.abandoned
}

// Run calls f with each message and acks it when f returns nil. When f returns
// an error, Run nacks the message, which counts an attempt, and returns the error, unless
// WithContinueOnError is set. A dead letter carries the error's text. An
// error that f returns after its context has ended counts no attempt. Run returns nil
// when ctx ends, which cancels the running calls, or after Shutdown, which does not.
// Running calls are waited for.
//
// The context of f also ends with ErrLeaseLost or ErrMaxExtension, and Run then goes on.
// After a Nack f gets nothing of what comes again with that message until it has come;
// the same goes for what a seek, or another owner of the partition, has taken away, as
// soon as this subscriber knows.
func (s *Subscriber) Run(ctx context.Context, f func(context.Context, *Message) error) error {
	if f == nil {
		return missing("f", "a message handler")
	}
	if err := s.cfg.refuseBatchWait(); err != nil {
		return err
	}
	r := &run{s: s}
	r.call = func(ctx context.Context, messages []handedOut) error { return f(ctx, &messages[0].m) }
	return r.start(ctx)
}

// run is the goroutines of Run or RunBatch.
type run struct {
	s     *Subscriber
	batch *batching // nil: each message has a call of its own
	call  func(context.Context, []handedOut) error

	ctx     context.Context
	stop    context.CancelCauseFunc
	jobs    *scheduler
	workers sync.WaitGroup
}

func (r *run) start(ctx context.Context) error {
	handlers := max(r.s.cfg.concurrency, 1)
	if err := r.s.begin(ctx, handlers, r.batch); err != nil {
		return err
	}
	r.ctx, r.stop = context.WithCancelCause(ctx)
	defer r.stop(nil)
	r.jobs = newScheduler(r.batch)
	for range handlers {
		r.workers.Add(1)
		go r.work(task{})
	}
	err := r.s.schedule(r.ctx, r.jobs)
	r.s.drain()
	r.jobs.close()
	r.workers.Wait()
	r.s.end()
	if cause := context.Cause(r.ctx); err == nil && cause != nil && ctx.Err() == nil {
		err = cause
	}
	return err
}

// worker is one goroutine of a run.
type worker struct {
	handler
	rest task        // what follows the call in progress
	room []handedOut // for the messages of rest
}

// pop removes the first deliveries from the worker's task. Subscriber.mu is held.
func (w *worker) pop(n int) ([]session.Delivery, []handedOut) {
	ds, room := w.rest.ds[:n], w.room[:n]
	w.rest.ds, w.room = w.rest.ds[n:], w.room[n:]
	return ds, room
}

// work handles tasks until the scheduler is closed. An abandoned worker leaves its place in r.workers to its successor.
func (r *run) work(first task) {
	w := &worker{rest: first}
	w.parent = r.ctx
	w.onAbandon = func(cause error) {
		if errors.Is(cause, ErrMaxExtension) {
			r.reportMaxExtension()
		}
		if r.s.abandoned >= maxAbandoned {
			r.stop(fmt.Errorf("%d calls ignore their canceled contexts: %w", maxAbandoned, ErrMaxExtension))
		}
		go r.work(w.rest)
	}
	defer w.close()
	for r.finishTask(w) {
		if !r.jobs.next(&w.rest) {
			r.workers.Done()
			return
		}
	}
}

// finishTask handles the rest of a worker's task. It returns false if the worker was abandoned meanwhile.
func (r *run) finishTask(w *worker) bool {
	w.room = make([]handedOut, len(w.rest.ds))
	r.s.mu.Lock()
	for len(w.rest.ds) > 0 && !w.abandoned {
		n := 1
		if r.batch != nil {
			n = len(w.rest.ds)
		}
		ds, room := w.pop(n)
		ds = r.handle(w, ds, room)
		for len(ds) > 0 {
			ds = r.handle(w, ds, make([]handedOut, len(ds)))
		}
	}
	r.s.settle()
	// An idle worker must not keep its last messages in memory.
	w.room = nil
	return !w.abandoned // it is set only during a call
}

// handle makes one call, and those that startNextCall lets follow. It returns the deliveries of the last call that need
// another. Subscriber.mu is held, except during the calls.
func (r *run) handle(w *worker, ds []session.Delivery, room []handedOut) (again []session.Delivery) {
	s := r.s
	messages := s.startCall(&w.handler, ds, room)
	if len(messages) == 0 {
		return nil
	}
	hasReturned := false
	defer func() {
		if !hasReturned {
			r.workerExited(w)
		}
	}()
	var err error
	for len(messages) > 0 {
		err = r.call(messages[0].r.ctx, messages)
		if err != nil {
			break
		}
		messages = s.startNextCall(w)
	}
	outcome, failure := callSucceeded, ""
	if err != nil {
		outcome, failure = callFailed, errorText(err)
	}
	hasReturned = true
	if err != nil && r.ctx.Err() != nil {
		outcome = callStopped
	}
	again, counts := s.endCall(&w.handler, outcome, failure)
	if counts && outcome == callFailed {
		s.settle()
		r.handlerFailed(err)
		s.mu.Lock()
	}
	return again
}

// startNextCall is endCall of a successful call and startCall for the worker's next message in one step, which a
// backlog of an ordered partition usually allows. If it returns no message, it has changed nothing. mu is not held.
func (s *Subscriber) startNextCall(w *worker) []handedOut {
	if len(w.rest.ds) == 0 || s.cfg.session.Shared { // a batch leaves no rest
		return nil
	}
	s.mu.Lock()
	isRunning := !w.abandoned && !w.interrupted && !w.messages[0].r.told
	if !isRunning || !s.startsCalls(&w.handler) || s.assignment.delays(w.rest.ds[:1]) {
		s.mu.Unlock()
		return nil
	}
	// A clock reading cannot serve two messages: the process may have been paused beyond the end of its session.
	now, finished := s.c.now(), &w.messages[0].r
	pollAt, ok := s.s.StartNext(now, finished.d, &w.rest.ds[0])
	if !ok {
		s.mu.Unlock()
		return nil
	}
	finished.noteSettled(true)
	ds, messages := w.pop(1)
	messages[0].bind(w.scope, &ds[0], 0)
	w.messages, w.started, w.settled = messages, now, nil
	// The loop already wakes up for the limits of the previous call, and those of this one are not earlier.
	s.unlockAndWake(pollAt)
	s.prepareCall(&w.handler, messages)
	return messages
}

// workerExited follows a panic, which ends the process, or runtime.Goexit, which ends the run.
func (r *run) workerExited(w *worker) {
	r.s.endCall(&w.handler, callFailed, errHandlerExited.Error())
	r.s.settle()
	if !w.abandoned {
		r.stop(errHandlerExited)
		go r.work(w.rest)
	}
}

// handlerFailed ends the run, unless WithContinueOnError is set.
func (r *run) handlerFailed(err error) {
	report := r.s.cfg.handlerErrors
	if report == nil {
		r.stop(err)
		return
	}
	r.s.reports.call(func() { report(err) })
}

// reportMaxExtension does not wait for the callback, because Subscriber.mu is held.
func (r *run) reportMaxExtension() {
	report := r.s.cfg.handlerErrors
	if report == nil {
		report = r.s.cfg.trouble
	}
	if report != nil {
		r.s.reports.add(func() { report(ErrMaxExtension) })
	}
}
