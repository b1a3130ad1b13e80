package client

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
)

// patience is how long a test waits for what comes at once if all is well.
const patience = 20 * time.Second

// awaited is a context that says when somebody begins to wait for its end.
type awaited struct {
	context.Context
	once *sync.Once
	now  chan struct{}
}

func newAwaited(ctx context.Context) awaited {
	return awaited{ctx, new(sync.Once), make(chan struct{})}
}

// Done implements context.Context.
func (a awaited) Done() <-chan struct{} {
	a.once.Do(func() { close(a.now) })
	return a.Context.Done()
}

func came(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-time.After(patience):
		return false
	}
}

func await(t *testing.T, what string, c <-chan struct{}) {
	t.Helper()
	if !came(c) {
		t.Fatal("awaited in vain: ", what)
	}
}

func noLeader(retry time.Duration) error {
	return brokerError(connect.CodeUnavailable, "no leader", &errdetails.ErrorInfo{Reason: ReasonNoLeader},
		&errdetails.RetryInfo{RetryDelay: durationpb.New(retry)})
}

// Who waits for room in a producer that is closed learns so, though nothing is under way
// whose answer would wake it.
func TestCloseEndsWhoWaitsForRoom(t *testing.T) {
	t.Parallel() // Close waits ten seconds for the message
	f := startFake(t)
	f.publish = func(*tapedeckv1.PublishBatchRequest) (*tapedeckv1.PublishBatchResponse, error) {
		return nil, noLeader(time.Minute)
	}
	p, err := newClient(t, f.address).NewProducer(t.Context(), "orders", WithPendingLimits(1<<20, 1),
		WithDeliveryTimeout(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	if err := p.PublishAsync(t.Context(), &Message{}, nil); err != nil {
		t.Fatal(err)
	}
	for refused := false; !refused; { // the next attempt is a minute away
		p.mu.Lock()
		refused = p.s.Next().Sub(p.c.now()) < 30*time.Minute
		changed := p.changed
		p.mu.Unlock()
		if !refused {
			await(t, "the refusal", changed)
		}
	}
	waits, ended := newAwaited(t.Context()), make(chan struct{})
	go func() {
		defer close(ended)
		if err := p.PublishAsync(waits, &Message{}, nil); !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
	}()
	await(t, "the second message to wait", waits.now)
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if err := p.Close(over); err == nil {
		t.Error("closed with a message that cannot be stored")
	}
	await(t, "the end of publishing", ended)
}

// A program may publish when it is told a result, and wait for room then, which others
// have taken meanwhile. Results come with answers, or when a message's time is over.
func TestAResultMayPublish(t *testing.T) {
	for _, answered := range []bool{true, false} {
		f, begin, timeout := startFake(t), make(chan struct{}), time.Hour
		f.publish = func(r *tapedeckv1.PublishBatchRequest) (*tapedeckv1.PublishBatchResponse, error) {
			<-begin
			if answered {
				return &tapedeckv1.PublishBatchResponse{Base: uint64(batch.View(r.GetBatch()).Sequence())}, nil
			}
			return nil, noLeader(0)
		}
		if !answered {
			timeout = 200 * time.Millisecond
		}
		p, err := newClient(t, f.address).NewProducer(t.Context(), "orders", WithPendingLimits(1<<20, 2),
			WithInFlight(1), WithDeliveryTimeout(timeout))
		if err != nil {
			t.Fatal(err)
		}
		publish := func(then func(Result, error)) {
			if err := p.PublishAsync(t.Context(), &Message{}, then); err != nil {
				t.Error(err)
			}
		}
		var others sync.WaitGroup
		told := make(chan struct{})
		publish(func(Result, error) {
			others.Wait()
			publish(func(Result, error) { close(told) })
		})
		publish(nil)
		others.Go(func() { publish(nil) })
		if !answered {
			others.Go(func() { publish(nil) })
		}
		close(begin)
		await(t, "the result of what was published then", told)
		if err := p.Close(t.Context()); (err == nil) != answered {
			t.Error(err)
		}
	}
}

// A flush waits for what came before it, not for a moment at which nothing is under way:
// with others publishing there may be none.
func TestFlushWaitsForWhatCameBefore(t *testing.T) {
	f := startFake(t)
	sent, answer := make(chan struct{}, 2), []chan struct{}{make(chan struct{}), make(chan struct{})}
	f.publish = func(r *tapedeckv1.PublishBatchRequest) (*tapedeckv1.PublishBatchResponse, error) {
		at := uint64(batch.View(r.GetBatch()).Sequence())
		sent <- struct{}{}
		<-answer[at]
		return &tapedeckv1.PublishBatchResponse{Base: at}, nil
	}
	p, err := newClient(t, f.address).NewProducer(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	told := false
	if err := p.PublishAsync(t.Context(), &Message{}, func(Result, error) { told = true }); err != nil {
		t.Fatal(err)
	}
	await(t, "the first request", sent) // the second message is not to go along
	waits, flushed := newAwaited(t.Context()), make(chan struct{})
	go func() {
		defer close(flushed)
		if err := p.Flush(waits); err != nil || !told {
			t.Errorf("%v, the result was told: %v", err, told)
		}
	}()
	await(t, "the flush to begin", waits.now)
	if err := p.PublishAsync(t.Context(), &Message{}, nil); err != nil {
		t.Fatal(err)
	}
	close(answer[0])
	await(t, "the flush", flushed)
	close(answer[1])
	if err := p.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
