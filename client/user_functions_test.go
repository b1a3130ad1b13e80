package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// returns fails the test if f blocks.
func returns(t *testing.T, what string, f func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	await(t, what, done)
}

// hangUntilEnd returns a function that blocks until the test is over.
func hangUntilEnd(t *testing.T) func() { return func() { <-t.Context().Done() } }

func briefly(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

type faultyTransport func()

// RoundTrip implements http.RoundTripper.
func (fault faultyTransport) RoundTrip(*http.Request) (*http.Response, error) {
	fault()
	return nil, errors.ErrUnsupported
}

// faultyConfigs returns one configuration for each function that a user can set. Each one calls fault.
func faultyConfigs(t *testing.T, fault func()) map[string]Config {
	plain, secure := []string{startFake(t).address}, httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(secure.Close)
	trusting := secure.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	trusting.VerifyConnection = func(tls.ConnectionState) error {
		fault()
		return errors.ErrUnsupported
	}
	return map[string]Config{
		"TokenSource": {Addresses: plain, TokenSource: func(context.Context) (string, error) {
			fault()
			return "", errors.ErrUnsupported
		}},
		"Dial": {Addresses: plain, Dial: func(context.Context, string, string) (net.Conn, error) {
			fault()
			return nil, errors.ErrUnsupported
		}},
		"HTTP": {Addresses: plain, HTTP: &http.Client{Transport: faultyTransport(fault)}},
		"TLS":  {Addresses: []string{secure.URL}, TLS: trusting},
	}
}

func TestHungFunctionsDoNotDefeatDeadlines(t *testing.T) {
	for name, cfg := range faultyConfigs(t, hangUntilEnd(t)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			returns(t, "NewProducer", func() { _, err = c.NewProducer(briefly(t), "orders") })
			if err == nil {
				t.Error("NewProducer succeeded")
			}
		})
	}
}

func TestPanicsOfFunctionsBecomeErrors(t *testing.T) {
	for name, cfg := range faultyConfigs(t, func() { panic("a bug") }) {
		c, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.DeleteGroup(t.Context(), "g"); err == nil || !strings.Contains(err.Error(), name+" panicked: a bug") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAHungTokenSourceDoesNotBlockOtherCalls(t *testing.T) {
	var calls atomic.Int32
	hung := make(chan struct{})
	c, err := New(Config{Addresses: []string{startFake(t).address}, TokenSource: func(context.Context) (string, error) {
		if calls.Add(1) == 2 {
			close(hung)
			hangUntilEnd(t)()
		}
		return "token", nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	get := func() error {
		_, err := c.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: "orders"})
		return err
	}
	first := get()
	go func() { _ = get() }()
	await(t, "the second call of the source", hung)
	if err := errors.Join(first, get()); err != nil || calls.Load() != 2 {
		t.Errorf("after %d calls of the source: %v", calls.Load(), err)
	}
}

func fakeProducer(t *testing.T, f *fakeNode, opts ...ProducerOption) *Producer {
	t.Helper()
	p, err := newClient(t, f.address).NewProducer(t.Context(), "orders", opts...)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestAHungCallbackBlocksNeitherPublishNorClose(t *testing.T) {
	p, hung := fakeProducer(t, startFake(t)), make(chan struct{})
	err := p.PublishAsync(t.Context(), &Message{}, func(Result, error) {
		close(hung)
		hangUntilEnd(t)()
	})
	if err != nil {
		t.Fatal(err)
	}
	await(t, "the callback", hung)
	returns(t, "Publish", func() { _, err = p.Publish(t.Context(), &Message{}) })
	if err != nil {
		t.Error(err)
	}
	returns(t, "Close", func() { err = p.Close(briefly(t)) })
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Close: %v", err)
	}
}

func TestCallbacksGoOnAfterOneEndsItsGoroutine(t *testing.T) {
	p, called := fakeProducer(t, startFake(t), WithLinger(time.Hour)), false
	err := errors.Join(
		p.PublishAsync(t.Context(), &Message{}, func(Result, error) { runtime.Goexit() }),
		p.PublishAsync(t.Context(), &Message{}, func(Result, error) { called = true }))
	returns(t, "Close", func() { err = errors.Join(err, p.Close(t.Context())) })
	if err != nil || !called {
		t.Errorf("%v; the second callback ran: %v", err, called)
	}
}

func TestCloseEndsFlushesAndOtherCloses(t *testing.T) {
	f := startFake(t)
	f.publish = func(*tapedeckv1.PublishBatchRequest) (*tapedeckv1.PublishBatchResponse, error) {
		return nil, noLeader(time.Minute)
	}
	p, result := fakeProducer(t, f), make(chan error, 1)
	if err := p.PublishAsync(t.Context(), &Message{}, func(_ Result, err error) { result <- err }); err != nil {
		t.Fatal(err)
	}
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	closing := newAwaited(ctx)
	go func() { _ = p.Close(closing) }()
	await(t, "the first Close", closing.now)
	if err := p.Close(briefly(t)); err == nil {
		t.Error("a second Close succeeded while a message was pending")
	}
	flushing := newAwaited(t.Context())
	go func() {
		<-flushing.now
		giveUp()
	}()
	returns(t, "Flush", func() { _ = p.Flush(flushing) })
	if err := <-result; !errors.Is(err, ErrClosed) {
		t.Errorf("the message's result: %v", err)
	}
}
