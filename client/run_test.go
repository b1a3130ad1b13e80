package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/node/livetest"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// fillQueue creates a topic with one partition and the subscription "work", and
// publishes count messages that cycle through 20 keys.
func fillQueue(t *testing.T, c *client.Client, sub *tapedeckv1.CreateSubscriptionRequest, count int) string {
	t.Helper()
	createTopic(t, c, sub.GetTopic(), 1)
	sub.Name = "work"
	if _, err := c.CreateSubscription(t.Context(), sub); err != nil {
		t.Fatal(err)
	}
	p, err := c.NewProducer(t.Context(), sub.GetTopic())
	if err != nil {
		t.Fatal(err)
	}
	for i := range count {
		if err := p.PublishAsync(t.Context(), &client.Message{Key: fmt.Append(nil, i%20)}, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	return sub.GetTopic() + "/work"
}

func TestHandlerErrorCountsAnAttempt(t *testing.T) {
	apptest.Run(t, apptest.Options{}, testHandlerErrorCountsAnAttempt)
}

func testHandlerErrorCountsAnAttempt(t *testing.T, cluster *apptest.Cluster) {
	c := cluster.Client()
	failed := errors.New("handler failed")
	for _, mode := range []tapedeckv1.Mode{tapedeckv1.Mode_MODE_ORDERED, tapedeckv1.Mode_MODE_SHARED} {
		ref := fillQueue(t, c, &tapedeckv1.CreateSubscriptionRequest{Topic: fmt.Sprintf("jobs%d", mode), Mode: mode}, 1)
		// The first run is canceled, which is not a failure of the message.
		for i, want := range []struct {
			attempt uint32
			err     error
		}{{1, nil}, {1, failed}, {2, failed}} {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			s, err := c.Subscribe(ctx, ref)
			if err != nil {
				t.Fatal(err)
			}
			var attempt uint32
			err = s.Run(ctx, func(_ context.Context, m *client.Message) error {
				if attempt = m.Attempt; want.err == nil {
					cancel()
				}
				return failed
			})
			cancel()
			if !errors.Is(err, want.err) || attempt != want.attempt {
				t.Errorf("%v, run %d: attempt %d, error %v; want %d, %v", mode, i, attempt, err, want.attempt, want.err)
			}
		}
	}
}

func TestSharedHandlersRunConcurrentlyOnOnePartition(t *testing.T) {
	apptest.Run(t, apptest.Options{}, testSharedHandlersRunConcurrentlyOnOnePartition)
}

func testSharedHandlersRunConcurrentlyOnOnePartition(t *testing.T, cluster *apptest.Cluster) {
	const concurrency, count = 20, 200
	c := cluster.Client()
	for i, tc := range []struct {
		keyed  bool
		buffer int
	}{{false, 2000}, {true, 2000}, {false, concurrency}} {
		ref := fillQueue(t, c, &tapedeckv1.CreateSubscriptionRequest{Topic: fmt.Sprintf("jobs%d", i),
			Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: tc.keyed}, count)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		s, err := c.Subscribe(ctx, ref, client.WithConcurrency(concurrency), client.WithBuffer(tc.buffer))
		if err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex
		running, peak, done := 0, 0, map[uint64]bool{}
		allRunning, release := context.WithCancel(ctx)
		err = s.Run(ctx, func(_ context.Context, m *client.Message) error {
			mu.Lock()
			if tc.keyed && m.Offset >= 20 && !done[m.Offset-20] {
				t.Errorf("offset %d started before offset %d of its key finished", m.Offset, m.Offset-20)
			}
			running++
			if peak = max(peak, running); peak == concurrency {
				release()
			}
			mu.Unlock()
			<-allRunning.Done()
			mu.Lock()
			defer mu.Unlock()
			running--
			if done[m.Offset] = true; len(done) == count {
				cancel()
			}
			return nil
		})
		release()
		cancel()
		if err != nil || peak != concurrency || len(done) != count {
			t.Errorf("%+v: %d concurrent handlers, %d messages, error %v", tc, peak, len(done), err)
		}
	}
}

func TestLimitIsReportedInDescriptionAndMetrics(t *testing.T) {
	t.Parallel()
	addresses := livetest.Start(t, 3).Addresses()
	c := newClient(t, addresses...)
	ref := fillQueue(t, c, &tapedeckv1.CreateSubscriptionRequest{Topic: "jobs", Mode: tapedeckv1.Mode_MODE_SHARED,
		MaxInFlight: 2}, 3)
	body := func(resp *http.Response, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s (%v)", resp.Status, data, err)
		}
		return string(data)
	}
	for range 2 { // the second pull gets nothing
		url := "http://" + addresses[0] + "/tapedeck.v1.PubSubService/Pull"
		body(http.Post(url, "application/json", //nolint:bodyclose // body closes it
			strings.NewReader(`{"subscription": "jobs/work", "wait": "0s"}`)))
	}
	s, err := c.GetSubscription(t.Context(), &tapedeckv1.GetSubscriptionRequest{Subscription: ref})
	if err != nil {
		t.Fatal(err)
	}
	if e := s.GetPartitions()[0].GetError(); !strings.HasPrefix(e.GetMessage(), "limit max_in_flight: ") {
		t.Errorf("the partition's error is %v", e)
	}
	gauge := regexp.MustCompile(`tapedeck_delivery_limited_partitions\{limit="max_in_flight".*\} 1\n`)
	if !slices.ContainsFunc(addresses, func(a string) bool {
		return gauge.MatchString(body(http.Get("http://" + a + "/metrics"))) //nolint:bodyclose // body closes it
	}) {
		t.Error("no node counts the partition")
	}
}

func TestBufferBytesLimitsWhatIsPulled(t *testing.T) {
	apptest.Run(t, apptest.Options{}, testBufferBytesLimitsWhatIsPulled)
}

func testBufferBytesLimitsWhatIsPulled(t *testing.T, cluster *apptest.Cluster) {
	const count, limit = 200, 400
	c := cluster.Client()
	ref := fillQueue(t, c, &tapedeckv1.CreateSubscriptionRequest{Topic: "jobs"}, count)
	if _, err := c.Subscribe(t.Context(), ref, client.WithBufferBytes(-1)); err == nil {
		t.Error("a negative size was accepted")
	}
	s, err := c.Subscribe(t.Context(), ref, client.WithBufferBytes(limit))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	received := 0
	err = s.RunBatch(ctx, count, func(_ context.Context, messages []*client.Message) error {
		if len(messages)*batch.Overhead > limit {
			t.Errorf("%d messages do not fit into %d bytes", len(messages), limit)
		}
		if received += len(messages); received == count {
			cancel()
		}
		return nil
	})
	if err != nil || received != count {
		t.Errorf("received %d of %d messages: %v", received, count, err)
	}
}
