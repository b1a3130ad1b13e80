package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// simulate runs a test in simulated time, in which slow handlers cost nothing.
func simulate(t *testing.T, test func(*testing.T, *client.Client)) {
	t.Helper()
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) { test(t, cluster.Client()) })
}

// backlog creates the subscription "jobs/work", and publishes count messages that cycle through some keys.
func backlog(t *testing.T, c *client.Client, sub *tapedeckv1.CreateSubscriptionRequest, partitions, keys, count int) {
	t.Helper()
	noError := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	noError(c.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "jobs", Partitions: uint32(partitions)}))
	noError(c.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "dead"}))
	sub.Topic, sub.Name = "jobs", "work"
	noError(c.CreateSubscription(t.Context(), sub))
	p, err := c.NewProducer(t.Context(), "jobs")
	noError(nil, err)
	for i := range count {
		noError(nil, p.PublishAsync(t.Context(), &client.Message{Key: fmt.Append(nil, i%keys)}, nil))
	}
	noError(nil, p.Close(t.Context()))
}

func subscriber(t *testing.T, c *client.Client, opts ...client.SubscriberOption) *client.Subscriber {
	t.Helper()
	s, err := c.Subscribe(t.Context(), "jobs/work", opts...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// runInBackground runs a handler until the returned function is called.
func runInBackground(t *testing.T, s *client.Subscriber, f func(context.Context, *client.Message) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.Run(ctx, f); err != nil {
			t.Error(err)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func waitUntil(t *testing.T, limit time.Duration, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(limit); !holds(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Errorf("not within %v: %s", limit, what)
			return
		}
	}
}

func isDrained(t *testing.T, c *client.Client) func() bool {
	return func() bool {
		s, err := c.GetSubscription(t.Context(), &tapedeckv1.GetSubscriptionRequest{Subscription: "jobs/work"})
		hasLag := func(p *tapedeckv1.SubscriptionPartition) bool { return p.GetLag() > 0 }
		return err == nil && !slices.ContainsFunc(s.GetPartitions(), hasLag)
	}
}

// lastWrites is the table of a last-write-wins handler.
type lastWrites struct {
	t            *testing.T
	mu           sync.Mutex
	busy         map[string]bool
	last, newest map[string]uint64
}

func newLastWrites(t *testing.T) *lastWrites {
	return &lastWrites{t: t, busy: map[string]bool{}, last: map[string]uint64{}, newest: map[string]uint64{}}
}

func (w *lastWrites) handler(duration time.Duration) func(context.Context, *client.Message) error {
	return func(_ context.Context, m *client.Message) error {
		key := string(m.Key)
		w.mu.Lock()
		if w.busy[key] {
			w.t.Errorf("two handlers of key %s overlap at offset %d", key, m.Offset)
		}
		w.busy[key] = true
		w.mu.Unlock()
		time.Sleep(duration)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.busy[key], w.last[key], w.newest[key] = false, m.Offset, max(w.newest[key], m.Offset)
		if m.Attempt > 1 {
			w.t.Errorf("offset %d has attempt %d, although no handler has failed", m.Offset, m.Attempt)
		}
		return nil
	}
}

func (w *lastWrites) check() {
	for key, last := range w.last {
		if last != w.newest[key] {
			w.t.Errorf("key %s ends with offset %d instead of %d", key, last, w.newest[key])
		}
	}
}

func TestJoinKeepsTheNewestValueOfEachKey(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 2, 40, 400)
		writes := newLastWrites(t)
		stopSlow := runInBackground(t, subscriber(t, c), writes.handler(250*time.Millisecond))
		time.Sleep(time.Second)
		stopFast := runInBackground(t, subscriber(t, c), writes.handler(time.Millisecond))
		waitUntil(t, 2*time.Minute, "all is acked", isDrained(t, c))
		time.Sleep(time.Second)
		stopSlow()
		stopFast()
		writes.check()
	})
}

func TestKeyOrderedSeekWaitsForRunningHandlers(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true}, 1, 1, 2)
		writes := newLastWrites(t)
		stopSlow := runInBackground(t, subscriber(t, c, client.WithBuffer(1)), writes.handler(5*time.Second))
		time.Sleep(time.Second)
		stopFast := runInBackground(t, subscriber(t, c), writes.handler(time.Millisecond))
		earliest := &tapedeckv1.SeekRequest_Earliest{}
		if _, err := c.Seek(t.Context(), &tapedeckv1.SeekRequest{Subscription: "jobs/work", Target: earliest}); err != nil {
			t.Error(err)
		}
		waitUntil(t, 20*time.Second, "all is acked", isDrained(t, c))
		stopSlow()
		stopFast()
		writes.check()
	})
}

func TestHandoverCancelsAHandlerWhoseTimeIsUp(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{AckDeadline: durationpb.New(6 * time.Second)}, 2, 20, 20)
		var hanging [2]atomic.Bool
		var gained, lost, interrupted, takenOver atomic.Int64
		count := func(n *atomic.Int64) func([]uint32) { return func(ps []uint32) { n.Add(int64(len(ps))) } }
		first := subscriber(t, c, client.WithConcurrency(2), client.WithPartitionCallbacks(count(&gained), count(&lost)))
		stopFirst := runInBackground(t, first, func(ctx context.Context, m *client.Message) error {
			hanging[m.Partition].Store(true)
			defer hanging[m.Partition].Store(false)
			<-ctx.Done()
			if errors.Is(context.Cause(ctx), client.ErrLeaseLost) {
				interrupted.Add(1)
			}
			return ctx.Err()
		})
		time.Sleep(time.Second)
		stopSecond := runInBackground(t, subscriber(t, c), func(_ context.Context, m *client.Message) error {
			if hanging[m.Partition].Load() || m.Attempt != 1 {
				t.Errorf("attempt %d of offset %d starts beside the old owner's, or has used one", m.Attempt, m.Offset)
			}
			takenOver.Add(1)
			return nil
		})
		waitUntil(t, 10*time.Second, "the partition moves", func() bool { return takenOver.Load() > 0 })
		if gained.Load() != 2 || lost.Load() != 1 || interrupted.Load() != 1 {
			t.Errorf("gained %d, lost %d, interrupted %d; want 2, 1, 1", gained.Load(), lost.Load(), interrupted.Load())
		}
		stopSecond()
		stopFirst()
		if gained.Load() != lost.Load() {
			t.Errorf("in the end %d partitions were gained and %d lost", gained.Load(), lost.Load())
		}
	})
}

func TestHungHandlersStopOnlyTheirPartitions(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		const partitions, buffer, count = 8, 64, 1600
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, partitions, count, count)
		var hung, handled atomic.Int64
		s := subscriber(t, c, client.WithConcurrency(partitions), client.WithBuffer(buffer))
		defer runInBackground(t, s, func(ctx context.Context, m *client.Message) error {
			if m.Partition == partitions-1 {
				handled.Add(1)
				return nil
			}
			hung.Add(1)
			<-ctx.Done()
			return ctx.Err()
		})()
		waitUntil(t, 5*time.Second, "seven handlers hang and the eighth goes on", func() bool {
			return hung.Load() == partitions-1 && handled.Load() > 2*buffer
		})
	})
}

func threeAttempts() *tapedeckv1.CreateSubscriptionRequest {
	return &tapedeckv1.CreateSubscriptionRequest{MaxDeliveryAttempts: 3, DeadLetterTopic: "dead"}
}

func TestPanicInALoopUsesAnAttempt(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, threeAttempts(), 1, 1, 2)
		crashes := func() (crashed bool) {
			defer func() { crashed = recover() != nil }()
			for m, err := range subscriber(t, c).Messages(t.Context()) {
				if err == nil && m.Offset == 0 {
					panic("poison")
				}
				break
			}
			return false
		}
		count := 0
		for count < 8 && crashes() {
			count++
		}
		if count != 3 {
			t.Errorf("%d crashes; want 3", count)
		}
	})
}

func TestMaxExtensionDeadLettersAHungMessage(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, threeAttempts(), 1, 1, 2)
		var calls atomic.Int64
		release := make(chan struct{})
		defer close(release)
		s := subscriber(t, c, client.WithMaxExtension(2*time.Second))
		defer runInBackground(t, s, func(_ context.Context, m *client.Message) error {
			if m.Offset == 0 {
				calls.Add(1)
				<-release // it ignores its context
			}
			return nil
		})()
		waitUntil(t, 20*time.Second, "all is acked", isDrained(t, c))
		if calls.Load() != 3 {
			t.Errorf("%d calls; want 3", calls.Load())
		}
	})
}

func TestShutdownLetsHandlersFinish(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 3)
		s := subscriber(t, c, client.WithTrouble(func(error) { <-t.Context().Done() }))
		defer runInBackground(t, s, func(ctx context.Context, _ *client.Message) error {
			time.Sleep(3 * time.Second)
			return ctx.Err()
		})()
		time.Sleep(time.Second)
		if err := s.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}

		next, started := subscriber(t, c), make(chan uint64, 1)
		release := make(chan struct{})
		defer close(release)
		defer runInBackground(t, next, func(_ context.Context, m *client.Message) error {
			started <- m.Offset
			<-release
			return nil
		})()
		if offset := <-started; offset != 1 {
			t.Errorf("the next member starts at offset %d; want 1", offset)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := next.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Shutdown with a hung handler returns %v", err)
		}
	})
}

func TestAckAndWaitReportsTheOutcome(t *testing.T) {
	for _, mode := range []tapedeckv1.Mode{tapedeckv1.Mode_MODE_ORDERED, tapedeckv1.Mode_MODE_SHARED} {
		t.Run(mode.String(), func(t *testing.T) {
			simulate(t, func(t *testing.T, c *client.Client) { testAckAndWait(t, c, mode) })
		})
	}
}

func testAckAndWait(t *testing.T, c *client.Client, mode tapedeckv1.Mode) {
	backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{Mode: mode}, 1, 1, 1)
	hasSeeked := false
	for m, err := range subscriber(t, c, client.WithAckInterval(time.Hour)).Messages(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if hasSeeked {
			if err := m.AckAndWait(t.Context()); err != nil || !isDrained(t, c)() {
				t.Errorf("the ack is not stored: %v", err)
			}
			break
		}
		seek := &tapedeckv1.SeekRequest{Subscription: "jobs/work", Target: &tapedeckv1.SeekRequest_Earliest{}}
		if _, err := c.Seek(t.Context(), seek); err != nil {
			t.Fatal(err)
		}
		hasSeeked = true
		if failure, ok := errors.AsType[*client.Error](m.AckAndWait(t.Context())); !ok || failure.Reason != "FENCED" {
			t.Errorf("the ack after a seek returns %v", failure)
		}
	}
}

func TestClientShutdownFlushesWhatHandlersPublish(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 1)
		p, err := c.NewProducer(t.Context(), "dead", client.WithLinger(time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		var stored atomic.Bool
		defer runInBackground(t, subscriber(t, c), func(ctx context.Context, _ *client.Message) error {
			time.Sleep(3 * time.Second)
			return p.PublishAsync(ctx, &client.Message{}, func(_ client.Result, err error) { stored.Store(err == nil) })
		})()
		time.Sleep(time.Second)
		if err := c.Shutdown(t.Context()); err != nil || !stored.Load() {
			t.Errorf("error %v; the handler's message is stored: %v", err, stored.Load())
		}
	})
}
