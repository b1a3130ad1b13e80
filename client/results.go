package client

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/internal/session"
)

// callback is a result that waits for the caller's function.
type callback struct {
	then   func(Result, error)
	number uint64 // as in waiting
	result Result
	err    error
}

// collect takes the session's outcomes and reports whether callbacks are due for them; mu is held.
func (p *Producer) collect() bool {
	outcomes := p.s.Outcomes()
	if len(outcomes) == 0 {
		return false
	}
	before := len(p.callbacks)
	for i := range outcomes {
		w := p.release(outcomes[i].Token)
		if w.then != nil {
			p.callbacks = slices.Grow(p.callbacks, len(outcomes)-i)
		}
		result, err := resultOf(&outcomes[i])
		p.finish(w, result, err)
	}
	p.signal()
	return len(p.callbacks) > before
}

// finish gives a message its result; mu is held. Publish and PublishBatch get theirs at once, so
// that a slow callback of another message does not delay them.
func (p *Producer) finish(w waiting, result Result, err error) {
	if w.then != nil {
		p.callbacks = append(p.callbacks, callback{w.then, w.number, result, err})
		return
	}
	if w.all != nil {
		w.all.set(w.index, result, err)
	} else if err != nil {
		p.unreported.add(err)
	}
	p.reported(w.number)
}

// unreportedError is the error for failed messages that had no callback.
type unreportedError struct {
	count int
	first error
}

func (e *unreportedError) add(err error) {
	if e.count == 0 {
		e.first = err
	}
	e.count++
}

// Error implements error.
func (e *unreportedError) Error() string {
	return fmt.Sprintf("%d of the messages without a callback failed; the first: %v", e.count, e.first)
}

// Unwrap returns the first message's error.
func (e *unreportedError) Unwrap() error { return e.first }

// withUnreported adds the failures that no caller has seen to err, and forgets them.
func (p *Producer) withUnreported(err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	failures := p.unreported
	p.unreported = unreportedError{}
	if failures.count == 0 {
		return err
	}
	return errors.Join(err, &failures)
}

// reported notes that the caller has the result of a message, and ends the flushes that waited only for it; mu is held.
func (p *Producer) reported(number uint64) {
	p.untold--
	for i := len(p.flushes) - 1; i >= 0; i-- {
		f := p.flushes[i]
		if number <= f.upTo {
			f.left--
		}
		if f.left == 0 {
			close(f.over)
			p.flushes = slices.Delete(p.flushes, i, i+1)
		}
	}
}

// runCallbacks calls the callbacks that are due, unless another goroutine is doing so.
func (p *Producer) runCallbacks() {
	p.mu.Lock()
	if p.telling {
		p.mu.Unlock()
		return
	}
	p.telling = true
	for len(p.callbacks) > 0 {
		due := p.callbacks
		p.callbacks = nil
		p.mu.Unlock()
		p.call(due)
		p.mu.Lock()
	}
	p.telling = false
	p.mu.Unlock()
}

// call runs callbacks in order; mu is not held.
func (p *Producer) call(due []callback) {
	started, returned := 0, false
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		for i := range due[:started] {
			p.reported(due[i].number)
		}
		// A callback has ended this goroutine, as t.Fatal does. Another goroutine takes over.
		if !returned {
			p.callbacks = slices.Concat(due[started:], p.callbacks)
			p.telling = false
			go p.runCallbacks()
		}
	}()
	for i := range due {
		started++
		due[i].then(due[i].result, due[i].err)
	}
	returned = true
}

func resultOf(o *session.Outcome) (Result, error) {
	if o.Err != nil {
		return Result{Partition: uint32(o.Partition)}, fromModel(o.Err, o.Maybe)
	}
	return Result{Partition: uint32(o.Partition), Offset: uint64(o.Offset), Duplicate: o.Duplicate}, nil
}
