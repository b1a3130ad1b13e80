package services

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/tail"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// tailReadPatience is how long the messages of a read wait for a client that has not taken the response before. They
// are then dropped and read again later, so that a stalled client holds only that response.
const tailReadPatience = 5 * time.Second

// tailStream runs a tail.Reader for one RPC. Each call has a goroutine; all else happens on that of the RPC, which
// therefore starts no calls while the client does not read.
type tailStream struct {
	*Dispatcher
	clusterID uint64 // the cursor's or 0, until the first response
	reader    *tail.Reader
	out       tapedeckv1connect.TailServiceTailServerStream
	outcomes  chan tailOutcome // unbuffered
	began     time.Time

	calls      sync.WaitGroup
	cancelPoll context.CancelFunc // of the latest poll
	memory     *admission.Hold    // of the messages that the reader has and that are not sent yet, or nil
}

// tailOutcome is the end of a call.
type tailOutcome struct {
	call   *tail.Call
	result call.ClientResult
	err    *model.Error

	memory    *admission.Hold // of a read's batches, or nil; the receiver releases it
	postponed bool            // a read has no outcome, for lack of memory or because the client is slow
}

func (s *tailStream) now() model.Mono { return model.Mono(time.Since(s.began)) }

func (s *tailStream) run(ctx context.Context) error {
	charge := s.Control.OpenTail(ctx)
	defer charge.Close()
	// The stream's deadline would shorten the last calls, and their partitions would seem to be unavailable.
	callCtx, cancelCalls := context.WithCancel(context.WithoutCancel(ctx))
	defer s.calls.Wait()
	defer cancelCalls()
	defer s.releaseMemory()
	s.began = time.Now()
	for {
		if refusal := charge.Grow(s.reader.Partitions(), s.reader.Rewinding()); refusal != nil {
			return s.WireError(refusal)
		}
		effects := s.reader.Poll(s.now())
		if effects.Err != nil {
			return s.WireError(effects.Err)
		}
		if effects.Cancel != nil {
			s.cancelPoll()
		}
		for _, c := range effects.Calls {
			s.start(callCtx, c)
		}
		if effects.Update != nil {
			if err := s.send(ctx, effects.Update); err != nil {
				return err
			}
		}
		if effects.Done {
			return nil
		}
		s.releaseMemory()
		if err := s.wait(ctx, effects.Wake); err != nil {
			return s.WireError(err)
		}
	}
}

func (s *tailStream) releaseMemory() {
	if s.memory != nil {
		s.memory.Release()
		s.memory = nil
	}
}

// wait passes the next outcome to the reader, unless its timer fires first.
func (s *tailStream) wait(ctx context.Context, wake model.Mono) *model.Error {
	var timer <-chan time.Time
	if wake != model.Never {
		timer = time.After(wake.Sub(s.now()))
	}
	select {
	case o := <-s.outcomes:
		s.memory = o.memory
		if o.postponed {
			s.reader.Postpone(s.now(), o.call, engine.DefaultRetry)
		} else {
			s.reader.CallDone(s.now(), o.call, o.result, o.err)
		}
	case <-timer:
	case <-s.Engine.Draining():
		return engine.StoppingError()
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return model.Errorf(model.DeadlineExceeded, "the stream's deadline has passed")
		}
		return model.Errorf(model.Canceled, "the client canceled the request")
	}
	return nil
}

func (s *tailStream) send(ctx context.Context, update *tail.Update) error {
	if failure := s.checkCluster(ctx); failure != nil {
		return s.WireError(failure)
	}
	endExpansion, failure := s.Control.BeginExpansion(ctx, admission.Decoded, update.Ranges)
	if failure != nil {
		return s.WireError(failure)
	}
	response, failure := s.fromTailUpdate(update)
	endExpansion()
	if failure != nil {
		return s.WireError(failure)
	}
	response.ClusterId = s.clusterID
	s.releaseMemory() // Send charges the response
	return s.out.Send(response)
}

func (s *tailStream) start(streamCtx context.Context, c *tail.Call) {
	ctx, cancel := context.WithTimeout(streamCtx, c.Timeout)
	wait := call.PropertiesOf(c.Request).Wait()
	if isPoll := wait > 0; isPoll {
		s.cancelPoll = cancel
	}
	s.calls.Go(func() {
		defer cancel()
		if fetch, ok := c.Request.(*call.Fetch); ok {
			s.offer(streamCtx, s.read(ctx, c, *fetch))
			return
		}
		result, err := s.Call(ctx, c.Request, wait)
		s.offer(streamCtx, tailOutcome{call: c, result: result, err: err})
	})
}

// read reserves memory first, because one publish can wake any number of streams.
func (s *tailStream) read(ctx context.Context, c *tail.Call, fetch call.Fetch) tailOutcome {
	fetch.MaxBytes = s.Control.ReadLimit(ctx, fetch.MaxBytes)
	reserved := int(fetch.MaxBytes)
	memory := s.Control.Responses.Hold(engine.ClientOf(ctx))
	awaitCtx, cancel := context.WithTimeout(ctx, tailReadPatience)
	defer cancel()
	if !memory.Await(awaitCtx, reserved, reserved) {
		return tailOutcome{call: c, postponed: true}
	}
	result, err := s.Call(ctx, &fetch, 0)
	if err != nil {
		memory.Release()
		return tailOutcome{call: c, err: err}
	}
	size := 0
	for _, v := range result.(*call.FetchResult).Batches {
		size += len(v)
	}
	memory.Trim(size)
	if !memory.Take(size - memory.Bytes()) { // batches are whole, so they can exceed the limit
		memory.Release()
		return tailOutcome{call: c, postponed: true}
	}
	return tailOutcome{call: c, result: result, memory: memory}
}

// offer hands an outcome to the stream's goroutine.
func (s *tailStream) offer(ctx context.Context, o tailOutcome) {
	if o.memory != nil {
		select {
		case s.outcomes <- o:
			return
		case <-time.After(tailReadPatience):
		case <-ctx.Done():
		}
		o.memory.Release()
		o = tailOutcome{call: o.call, postponed: true}
	}
	select {
	case s.outcomes <- o:
	case <-ctx.Done():
	}
}
