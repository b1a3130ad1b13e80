package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func numbered(count int) (messages []*client.Message) {
	for i := range count {
		messages = append(messages, &client.Message{Key: fmt.Append(nil, i%7), Payload: fmt.Append(nil, i)})
	}
	return messages
}

func TestPublishBatch(t *testing.T) { apptest.Run(t, apptest.Options{}, testPublishBatch) }

func testPublishBatch(t *testing.T, cluster *apptest.Cluster) {
	c, ctx := cluster.Client(), t.Context()
	createTopic(t, c, "orders", 1)
	p, err := c.NewProducer(ctx, "orders", client.WithPendingLimits(1<<20, 10))
	if err != nil {
		t.Fatal(err)
	}
	var e *client.Error
	for _, invalid := range []*client.Message{nil, {Payload: make([]byte, p.MaxMessageBytes()+1)},
		{EventTime: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)}} {
		if _, err := p.Publish(ctx, invalid); !errors.As(err, &e) || e.Code != connect.CodeInvalidArgument {
			t.Errorf("an invalid message: %v", err)
		}
		if _, err := p.PublishBatch(ctx, append(numbered(2), invalid)); !errors.As(err, &e) || e.Field != "messages[2]" {
			t.Errorf("an invalid third message: %v", err)
		}
	}
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	if _, err := p.PublishBatch(canceled, numbered(100)); !errors.Is(err, context.Canceled) {
		t.Errorf("with a canceled context: %v", err)
	}
	results, err := p.PublishBatch(ctx, numbered(100)) // ten times what may be pending
	if err != nil || len(results) != 100 {
		t.Fatalf("%d results, %v", len(results), err)
	}
	for i, r := range results {
		if r.Offset != uint64(i) {
			t.Fatalf("message %d has offset %d", i, r.Offset)
		}
	}
	if err := p.Close(ctx); err != nil {
		t.Fatal(err)
	}
	var failed *client.BatchError
	_, err = p.PublishBatch(ctx, numbered(2))
	if !errors.As(err, &failed) || len(failed.Errors) != 2 || !errors.Is(err, client.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestPublishBatchPartlyFailed(t *testing.T) {
	apptest.Run(t, apptest.Options{}, testPublishBatchPartlyFailed)
}

func testPublishBatchPartlyFailed(t *testing.T, cluster *apptest.Cluster) {
	c, ctx := cluster.Client(), t.Context()
	createTopic(t, c, "orders", 1)
	p, err := c.NewProducer(ctx, "orders", client.WithBatchLimits(1<<20, 1))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Close(ctx) }()
	// The producer does not know the lower limit, so the broker refuses the third message.
	_, err = c.UpdateTopic(ctx, &tapedeckv1.UpdateTopicRequest{Topic: "orders", MaxMessageBytes: new(uint32(1024))})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second) // of virtual time, for every node to have the setting
	results, err := p.PublishBatch(ctx, append(numbered(2), &client.Message{Payload: make([]byte, 2048)}))
	failed, ok := errors.AsType[*client.BatchError](err)
	if !ok || failed.Errors[0] != nil || failed.Errors[1] != nil || failed.Errors[2] == nil || results[1].Offset != 1 {
		t.Errorf("results %v, error %v", results, err)
	}
}

func TestRunBatch(t *testing.T) { apptest.Run(t, apptest.Options{}, testRunBatch) }

// The handler nacks one message. All others are handled once, and keys keep their order where they must.
func testRunBatch(t *testing.T, cluster *apptest.Cluster) {
	const count, size, nacked = 200, 30, 45
	c := cluster.Client()
	for _, sub := range []*tapedeckv1.CreateSubscriptionRequest{{Topic: "ordered"},
		{Topic: "shared", Mode: tapedeckv1.Mode_MODE_SHARED},
		{Topic: "keyed", Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true}} {
		ref := fillQueue(t, c, sub, count)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		s, err := c.Subscribe(ctx, ref, client.WithConcurrency(3))
		if err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex
		var handled []uint64
		largest := 0
		err = s.RunBatch(ctx, size, func(_ context.Context, batch []*client.Message) error {
			mu.Lock()
			defer mu.Unlock()
			largest = max(largest, len(batch))
			var returned *client.Message
			for _, m := range batch {
				switch {
				case m.Offset == nacked && m.Attempt == 1:
					returned = m
					m.Nack(client.NackNow)
				case returned != nil && (sub.Topic == "ordered" || sub.KeyOrdered && string(m.Key) == string(returned.Key)):
				default:
					handled = append(handled, m.Offset)
				}
			}
			if len(handled) >= count {
				cancel()
			}
			return nil
		})
		cancel()
		ofKey := slices.DeleteFunc(slices.Clone(handled), func(o uint64) bool { return o%20 != nacked%20 })
		distinct := len(slices.Compact(slices.Sorted(slices.Values(handled))))
		if err != nil || largest != size || len(handled) != count || distinct != count || lag(t, c, ref) != 0 ||
			sub.Topic != "shared" && !slices.IsSorted(ofKey) {
			t.Errorf("%s: %v, batches of up to %d, lag %d, handled %v", ref, err, largest, lag(t, c, ref), handled)
		}
	}
}

func TestRunBatchError(t *testing.T) { apptest.Run(t, apptest.Options{}, testRunBatchError) }

func testRunBatchError(t *testing.T, cluster *apptest.Cluster) {
	c, failed := cluster.Client(), errors.New("handler failed")
	ref := fillQueue(t, c, &tapedeckv1.CreateSubscriptionRequest{Topic: "jobs", Mode: tapedeckv1.Mode_MODE_SHARED}, 3)
	for _, want := range []string{"[0:1 1:1 2:1]", "[1:2 2:2]"} {
		s, err := c.Subscribe(t.Context(), ref)
		if err != nil {
			t.Fatal(err)
		}
		if s.RunBatch(t.Context(), 0, func(context.Context, []*client.Message) error { return nil }) == nil {
			t.Error("a size of 0 was accepted")
		}
		var got []string
		err = s.RunBatch(t.Context(), 10, func(_ context.Context, batch []*client.Message) error {
			for _, m := range batch {
				got = append(got, fmt.Sprintf("%d:%d", m.Offset, m.Attempt))
			}
			batch[0].Ack()
			return failed
		})
		if !errors.Is(err, failed) || fmt.Sprint(got) != want {
			t.Errorf("got %v, %v; want %s", got, err, want)
		}
	}
}
