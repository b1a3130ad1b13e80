package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	featuresPartitions = 2
	compactedKeys      = 101
	scheduleDelay      = 3 * time.Second
)

func message(n int) *client.Message {
	return &client.Message{Key: []byte(strconv.Itoa(n % compactedKeys)), Payload: []byte(strconv.Itoa(n))}
}

func (l *featureLoads) createTopic(ctx context.Context, name string, cleanup *tapedeckv1.Cleanup) error {
	_, err := l.client.CreateTopic(ctx,
		&tapedeckv1.CreateTopicRequest{Name: name, Partitions: featuresPartitions, Cleanup: cleanup})
	return err
}

// producer creates a topic and a producer that outlasts the faults.
func (l *featureLoads) producer(ctx context.Context, topic string, cleanup *tapedeckv1.Cleanup) (*client.Producer,
	error) {
	if err := l.createTopic(ctx, topic, cleanup); err != nil {
		return nil, err
	}
	return l.client.NewProducer(ctx, topic, client.WithDeliveryTimeout(featuresPatience))
}

// startCompacted updates and deletes keys. After each batch, a new reader must get the model's state.
func (l *featureLoads) startCompacted(ctx context.Context, f *flow) error {
	p, err := l.producer(ctx, f.name, &tapedeckv1.Cleanup{Policy: tapedeckv1.CleanupPolicy_CLEANUP_POLICY_COMPACT,
		TombstoneRetention: durationpb.New(time.Minute), MaxCompactionLag: durationpb.New(2 * time.Second)})
	want := map[string]string{}
	compare := func(ctx context.Context) error {
		var got map[string]string
		err := retry(ctx, func() (err error) {
			ctx, cancel := context.WithTimeout(ctx, 30*time.Second) // within the tombstone retention
			defer cancel()
			got, err = l.readState(ctx, f.name)
			return err
		})
		if err == nil && !maps.Equal(got, want) {
			return fmt.Errorf("a new reader got %v, want %v", got, want)
		}
		return err
	}
	f.send = func(ctx context.Context, numbers []int) error {
		for _, n := range numbers {
			m := message(n)
			if want[string(m.Key)] = string(m.Payload); n%7 == 0 {
				m.Payload, m.Tombstone = nil, true
				delete(want, string(m.Key))
			}
			if _, err := p.Publish(ctx, m); err != nil {
				return err
			}
		}
		return compare(ctx)
	}
	f.finished = func(ctx context.Context) error {
		t, err := l.client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: f.name})
		for _, p := range t.GetPartitions() {
			if p.GetCompaction() == nil || p.GetCompaction().GetCompactedEnd() < p.GetHighWatermark() {
				return fmt.Errorf("a partition is not compacted: %v", p)
			}
		}
		if err == nil {
			f.fail(compare(ctx))
		}
		return err
	}
	return err
}

// readState applies a topic's messages in order.
func (l *featureLoads) readState(ctx context.Context, topic string) (map[string]string, error) {
	state := map[string]string{}
	for p := range uint32(featuresPartitions) {
		for next, end := uint64(0), uint64(1); next < end; {
			page, err := l.client.Fetch(ctx, client.FetchRequest{Topic: topic, Partition: p, Offset: next})
			if err != nil {
				return nil, err
			}
			for _, m := range page.Messages {
				if state[string(m.Key)] = string(m.Payload); m.Tombstone {
					delete(state, string(m.Key))
				}
			}
			next, end = page.Next, page.HighWatermark
		}
	}
	return state, nil
}

// startScheduled requires that each message is appended once, and is not delivered early.
func (l *featureLoads) startScheduled(ctx context.Context, f *flow) error {
	err := l.createTopic(ctx, f.name, nil)
	if err == nil {
		_, err = l.client.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: f.name, Name: "s"})
	}
	f.send = func(ctx context.Context, numbers []int) error {
		return retry(ctx, func() error { // a call fails while all nodes are down
			var batch []client.ScheduledMessage
			for _, n := range numbers {
				m := message(n)
				m.EventTime = time.Now().Add(scheduleDelay)
				batch = append(batch, client.ScheduledMessage{Message: m, At: m.EventTime})
			}
			_, err := l.client.Schedule(ctx, f.name, batch...)
			return err
		})
	}
	offsets := map[[2]int64]uint64{} // by number and due time, which identify a call's message
	go func() {
		for harness.Sleep(ctx, batchPause) {
			s, err := l.client.Subscribe(ctx, f.name+"/s")
			if err != nil {
				continue
			}
			for m, err := range s.Messages(ctx) {
				if err != nil {
					break
				}
				n := f.receive(m.Payload)
				id := [2]int64{int64(n), m.EventTime.UnixNano()}
				if first, ok := offsets[id]; ok && first != m.Offset || time.Now().Before(m.EventTime) {
					f.fail(fmt.Errorf("message %d at offset %d is early or was released twice", n, m.Offset))
				}
				offsets[id] = m.Offset
				m.Ack()
			}
		}
	}()
	return err
}

// startPush delivers to an endpoint in this process.
func (l *featureLoads) startPush(ctx context.Context, f *flow) error {
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if payload, err := io.ReadAll(r.Body); err != nil {
			w.WriteHeader(http.StatusBadRequest)
		} else {
			f.receive(payload)
		}
	}))
	l.stage.Defer(endpoint.Close)
	p, err := l.producer(ctx, f.name, nil)
	if err != nil {
		return err
	}
	f.send = func(ctx context.Context, numbers []int) (err error) {
		for _, n := range numbers {
			_, failed := p.Publish(ctx, message(n))
			err = errors.Join(err, failed)
		}
		return err
	}
	_, err = l.client.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: f.name, Name: "s",
		Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true,
		Push: &tapedeckv1.PushConfig{Url: &endpoint.URL, Format: tapedeckv1.PushFormat_PUSH_FORMAT_RAW}})
	return err
}
