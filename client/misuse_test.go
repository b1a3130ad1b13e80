package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// The tests in this file use the client as programs do by accident, or with computed values.

func ownClient(t *testing.T, cluster *apptest.Cluster) *client.Client {
	t.Helper()
	c, err := client.New(cluster.ClientConfig())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func jobsProducer(t *testing.T, c *client.Client, opts ...client.ProducerOption) *client.Producer {
	t.Helper()
	p, err := c.NewProducer(t.Context(), "jobs", opts...)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func storedJobs(t *testing.T, c *client.Client) []*client.Message {
	t.Helper()
	fetched, err := c.Fetch(t.Context(), client.FetchRequest{Topic: "jobs"})
	if err != nil {
		t.Fatal(err)
	}
	return fetched.Messages
}

// unreachableClient returns a client whose connections fail while isDown is set.
func unreachableClient(t *testing.T, cluster *apptest.Cluster, isDown *atomic.Bool) *client.Client {
	t.Helper()
	c, err := client.New(withFaultyConns(cluster.ClientConfig(), isDown))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestCloseFlushesPublishes(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		backlog(t, cluster.Client(), &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 0)
		c := ownClient(t, cluster)
		p := jobsProducer(t, c)
		var confirmed atomic.Int64
		for range 1000 {
			err := p.PublishAsync(t.Context(), &client.Message{}, func(_ client.Result, err error) {
				if err == nil {
					confirmed.Add(1)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		c.Close()
		if confirmed, stored := confirmed.Load(), len(storedJobs(t, cluster.Client())); confirmed != 1000 || stored != 1000 {
			t.Errorf("%d messages are confirmed and %d are stored", confirmed, stored)
		}
		_ = p.Close(t.Context())
	})
}

func TestCloseFlushesAcks(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		backlog(t, cluster.Client(), &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 10)
		c := ownClient(t, cluster)
		last := make(chan struct{})
		defer runInBackground(t, subscriber(t, c), func(_ context.Context, m *client.Message) error {
			if m.Offset == 9 {
				close(last)
				time.Sleep(time.Second)
			}
			return nil
		})()
		<-last
		c.Close()
		if !isDrained(t, cluster.Client())() {
			t.Error("Close has returned before the acks were stored")
		}
	})
}

func TestCloseIsBoundedAndRunsEveryCallback(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		backlog(t, cluster.Client(), &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 0)
		var isDown atomic.Bool
		c := unreachableClient(t, cluster, &isDown)
		p := jobsProducer(t, c)
		isDown.Store(true)
		var failed atomic.Int64
		for range 1000 {
			err := p.PublishAsync(t.Context(), &client.Message{}, func(_ client.Result, err error) {
				time.Sleep(5 * time.Millisecond) // writes the message elsewhere
				if errors.Is(err, client.ErrClosed) {
					failed.Add(1)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		c.Close()
		if took := time.Since(began); failed.Load() != 1000 || took > 20*time.Second {
			t.Errorf("%d callbacks have run after %v", failed.Load(), took)
		}
		isDown.Store(false)
		_ = p.Close(t.Context())
	})
}

func TestAFailureWithoutACallbackFailsTheNextFlush(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		backlog(t, cluster.Client(), &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 0)
		var isDown atomic.Bool
		c := unreachableClient(t, cluster, &isDown)
		defer c.Close()
		p := jobsProducer(t, c, client.WithDeliveryTimeout(time.Second))
		isDown.Store(true)
		publishThree := func() {
			for range 3 {
				if err := p.PublishAsync(t.Context(), &client.Message{}, nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		expectThree := func(err error) {
			t.Helper()
			if _, hasCause := errors.AsType[*client.Error](err); !hasCause || !strings.Contains(err.Error(), "3 of") {
				t.Errorf("got %v", err)
			}
		}
		publishThree()
		time.Sleep(time.Minute)
		expectThree(p.Flush(t.Context()))
		if err := p.Flush(t.Context()); err != nil {
			t.Errorf("the failures are reported again: %v", err)
		}
		publishThree()
		expectThree(p.Close(t.Context()))
	})
}

func TestCloseLogsAFailureWithoutACallback(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged) // slog's default logger writes there
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		backlog(t, cluster.Client(), &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 0)
		var isDown atomic.Bool
		c := unreachableClient(t, cluster, &isDown)
		p := jobsProducer(t, c)
		isDown.Store(true)
		if err := p.PublishAsync(t.Context(), &client.Message{}, nil); err != nil {
			t.Fatal(err)
		}
		c.Close()
	})
	if !strings.Contains(logged.String(), "1 of the messages without a callback failed") {
		t.Errorf("logged %q", logged.String())
	}
}

func TestPublishAsyncCopiesAReusedBuffer(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 0)
		p := jobsProducer(t, c, client.WithLinger(time.Second))
		m := &client.Message{Key: []byte("k?"), Payload: []byte("p?"), Attributes: map[string]string{}}
		for _, digit := range []byte("012") {
			m.Key[1], m.Payload[1] = digit, digit
			m.Attributes["a"] = string(digit)
			if err := errors.Join(p.PublishAsync(t.Context(), m, nil), p.PublishTo(t.Context(), 0, m, nil)); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		var got string
		for _, m := range storedJobs(t, c) {
			got += fmt.Sprintf("%s%s%s ", m.Key, m.Payload, m.Attributes["a"])
		}
		if got != "k0p00 k0p00 k1p11 k1p11 k2p22 k2p22 " {
			t.Errorf("stored %s", got)
		}
	})
}

func expectInvalid(t *testing.T, field string, err error) {
	t.Helper()
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Field != field {
		t.Errorf("%s: got %v", field, err)
	}
}

func TestMistakenOptionsFailAtTheCall(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		c := cluster.Client()
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 0)
		for _, timeout := range []time.Duration{30, -time.Second} {
			cfg := cluster.ClientConfig()
			cfg.CallTimeout = timeout
			_, err := client.New(cfg)
			expectInvalid(t, "CallTimeout", err)
		}
		for field, options := range map[string][]client.ProducerOption{
			"WithDeliveryTimeout": {client.WithDeliveryTimeout(30), client.WithDeliveryTimeout(-time.Second)},
			"WithBatchLimits":     {client.WithBatchLimits(-1, 0), client.WithBatchLimits(0, -1)},
			"WithPendingLimits":   {client.WithPendingLimits(-1, 0), client.WithPendingLimits(0, -1)},
			"WithInFlight":        {client.WithInFlight(-1)},
			"WithProducerName":    {client.WithProducerName("")},
		} {
			for _, option := range options {
				p, err := c.NewProducer(t.Context(), "jobs", option)
				expectInvalid(t, field, err)
				if err == nil {
					_ = p.Close(t.Context())
				}
			}
		}
		for field, options := range map[string][]client.SubscriberOption{
			"WithMaxExtension": {client.WithMaxExtension(30), client.WithMaxExtension(-time.Second)},
			"WithPullWait":     {client.WithPullWait(5)},
			"WithBuffer":       {client.WithBuffer(-1)},
			"WithBufferBytes":  {client.WithBufferBytes(-1)},
			"WithConcurrency":  {client.WithConcurrency(-1)},
			"WithMember":       {client.WithMember("", true), client.WithMember("a b", false)},
		} {
			for _, option := range options {
				_, err := c.Subscribe(t.Context(), "jobs/work", option)
				expectInvalid(t, field, err)
			}
		}
	})
}

// Programs pass the largest value for "no limit", and zero for a setting that is absent from their configuration.
func TestExtremeOptionsWork(t *testing.T) {
	const count = 300
	for _, size := range []int{math.MaxInt, 0} {
		for _, mode := range []tapedeckv1.Mode{tapedeckv1.Mode_MODE_ORDERED, tapedeckv1.Mode_MODE_SHARED} {
			span := time.Duration(size)
			apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
				cfg := cluster.ClientConfig()
				cfg.CallTimeout = span
				c, err := client.New(cfg)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{Mode: mode}, 1, 1, count-1)
				p := jobsProducer(t, c, client.WithDeliveryTimeout(span), client.WithBatchLimits(size, size),
					client.WithPendingLimits(size, size), client.WithInFlight(size))
				if _, err := p.Publish(t.Context(), &client.Message{}); err != nil {
					t.Fatal(err)
				}
				if fetched, err := c.Fetch(t.Context(), client.FetchRequest{Topic: "jobs", Wait: span}); err != nil ||
					len(fetched.Messages) != count {
					t.Errorf("Fetch with a wait of %v: %v", span, err)
				}
				s := subscriber(t, c, client.WithMaxExtension(span), client.WithPullWait(span), client.WithBuffer(size),
					client.WithBufferBytes(size), client.WithConcurrency(size), client.WithAckInterval(span),
					client.WithMember("", false))
				var handled atomic.Int64
				stop := runInBackground(t, s, func(ctx context.Context, m *client.Message) error {
					m.Extend(span)
					time.Sleep(time.Millisecond)
					if ctx.Err() == nil && m.Attempt == 1 {
						handled.Add(1)
					}
					return nil
				})
				waitUntil(t, time.Second, fmt.Sprint("all are handled with ", size), func() bool { return handled.Load() == count })
				stop()
				waitUntil(t, time.Second, "all are acked", isDrained(t, c))
			})
		}
	}
}

func TestALingerBeyondTheDeliveryTimeoutLosesNothing(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 0)
		p := jobsProducer(t, c, client.WithLinger(5*time.Minute))
		if _, err := p.Publish(t.Context(), &client.Message{}); err != nil {
			t.Error(err)
		}
		_ = p.Close(t.Context())
	})
}

func TestASecondRunSaysWhatToDo(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 1)
		s := subscriber(t, c)
		fail := func(context.Context, *client.Message) error { return errors.New("no database") }
		_ = s.Run(t.Context(), fail)
		if err := s.Run(t.Context(), fail); !errors.Is(err, client.ErrClosed) || !strings.Contains(err.Error(), "Subscribe") {
			t.Errorf("got %v", err)
		}
	})
}

// A deferred Shutdown often has the context that a signal has just canceled.
func TestAnEndedContextStillFlushes(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		backlog(t, cluster.Client(), &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 0)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		c := ownClient(t, cluster)
		first, second := jobsProducer(t, c), jobsProducer(t, c)
		err := errors.Join(
			first.PublishAsync(ended, &client.Message{Payload: []byte("a")}, nil), first.Close(ended),
			second.PublishAsync(ended, &client.Message{Payload: []byte("b")}, nil), c.Shutdown(ended))
		if stored := storedJobs(t, cluster.Client()); err != nil || len(stored) != 2 {
			t.Errorf("%d messages are stored: %v", len(stored), err)
		}
	})
}

func TestANilPointerAsAnErrorIsAFailure(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 1)
		var none *client.BatchError
		if subscriber(t, c).Run(t.Context(), func(context.Context, *client.Message) error { return none }) == nil {
			t.Error("Run has returned no error")
		}
	})
}

func TestAShortExtendTakesNoTimeAway(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{Mode: tapedeckv1.Mode_MODE_SHARED}, 1, 1, 1)
		var calls atomic.Int64
		defer runInBackground(t, subscriber(t, c), func(_ context.Context, m *client.Message) error {
			calls.Add(1)
			m.Extend(time.Second)
			time.Sleep(8 * time.Second)
			return nil
		})()
		waitUntil(t, 10*time.Second, "the message is acked", isDrained(t, c))
		if calls.Load() != 1 {
			t.Errorf("%d calls", calls.Load())
		}
	})
}

// The process exits when Close has returned. A session that is left to expire would use an attempt of the message.
func TestASubscriberHasLeftWhenItsShutdownTimesOut(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		backlog(t, cluster.Client(), &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 1)
		var hasExited atomic.Bool
		c := unreachableClient(t, cluster, &hasExited)
		started := make(chan struct{})
		defer runInBackground(t, subscriber(t, c), func(ctx context.Context, _ *client.Message) error {
			close(started)
			<-ctx.Done()
			return ctx.Err()
		})()
		<-started
		c.Close()
		hasExited.Store(true)
		for m, err := range subscriber(t, cluster.Client()).Messages(t.Context()) {
			if err != nil || m.Attempt != 1 {
				t.Errorf("got %+v, %v", m, err)
			}
			break
		}
	})
}

func TestAnEmptySelectionOfDeadLettersIsNotAll(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{MaxDeliveryAttempts: 1, DeadLetterTopic: "dead"}, 1, 1, 0)
		none := []*tapedeckv1.LetterPosition{}
		_, err := c.DismissDeadLetters(t.Context(), "dead", none...)
		expectInvalid(t, "positions", err)
		_, err = c.DismissDeadLetters(t.Context(), "dead")
		expectInvalid(t, "positions", err)
		_, err = c.Redrive(t.Context(), client.RedriveRequest{Topic: "dead", Positions: none})
		expectInvalid(t, "positions", err)
	})
}

// A signal's goroutine calls Close, and main exits when Run has returned.
func TestRunReturnsAfterCloseHasFlushedItsHandlersPublishes(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		backlog(t, cluster.Client(), &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 1)
		c := ownClient(t, cluster)
		p := jobsProducer(t, c, client.WithLinger(time.Minute))
		var closing sync.WaitGroup
		defer closing.Wait()
		var isStored atomic.Bool
		err := subscriber(t, c).Run(t.Context(), func(ctx context.Context, _ *client.Message) error {
			closing.Go(c.Close)
			time.Sleep(time.Second)
			return p.PublishAsync(ctx, &client.Message{}, func(_ client.Result, err error) { isStored.Store(err == nil) })
		})
		if err != nil || !isStored.Load() {
			t.Errorf("Run has returned %v, and the message is stored: %v", err, isStored.Load())
		}
	})
}
