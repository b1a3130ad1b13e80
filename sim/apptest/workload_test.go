package apptest_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

const workloadKeys = 5

// reader verifies what the handlers of one subscription see, which the broker's history cannot show.
type reader struct {
	t        *testing.T
	settings *tapedeckv1.CreateSubscriptionRequest

	mu   sync.Mutex
	done map[int]bool
}

func (r *reader) name() string { return "orders/" + r.settings.GetName() }

func (r *reader) process(payload []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n, _ := strconv.Atoi(string(payload))
	ordered := r.settings.GetMode() != tapedeckv1.Mode_MODE_SHARED || r.settings.GetKeyOrdered()
	if r.done[n] = true; ordered && n >= workloadKeys && !r.done[n-workloadKeys] {
		r.t.Errorf("%s: message %d came before message %d of its key", r.name(), n, n-workloadKeys)
	}
}

func (r *reader) run(ctx context.Context, c *client.Client) error {
	s, err := c.Subscribe(ctx, r.name(), client.WithConcurrency(3))
	if err != nil {
		return err
	}
	err = s.Run(ctx, func(_ context.Context, m *client.Message) error {
		time.Sleep(20 * time.Millisecond)
		if m.Offset%13 == 5 && m.Attempt == 1 {
			m.Nack(50 * time.Millisecond)
		} else {
			r.process(m.Payload)
		}
		return nil
	})
	if err != nil {
		r.t.Errorf("%s: Run gave up: %v", r.name(), err)
	}
	return err
}

func (r *reader) stream(ctx context.Context, c *client.Client) error {
	for res, err := range c.StreamPull(ctx, &tapedeckv1.StreamPullRequest{Subscription: r.name()}) {
		if err != nil {
			r.t.Errorf("%s: the stream gave up: %v", r.name(), err)
			return err
		}
		ack := &tapedeckv1.AckRequest{Subscription: r.name(), Member: res.GetMember(), Generation: res.GetGeneration()}
		for _, m := range res.GetMessages() {
			r.process(m.GetPayload())
			ack.UpTo = append(ack.UpTo, &tapedeckv1.AckUpTo{Partition: m.GetPartition(), NextOffset: m.GetOffset() + 1})
		}
		if len(ack.GetUpTo()) > 0 {
			_, _ = c.Ack(ctx, ack) // the messages come again if it fails
		}
	}
	return nil
}

// mixedWorkload runs a producer and every kind of consumer under all faults.
func mixedWorkload(t *testing.T, c *apptest.Cluster) {
	const count = 150
	ctx, cl := c.Context(), c.Client()
	must(cl.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: "orders", Partitions: 3,
		LocalRetentionTime: durationpb.New(5 * time.Second)})) // has an effect only with an object store
	var readers []*reader
	for _, settings := range []*tapedeckv1.CreateSubscriptionRequest{
		{Name: "ordered"}, {Name: "stream"}, {Name: "shared", Mode: tapedeckv1.Mode_MODE_SHARED},
		{Name: "keyed", Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true},
	} {
		settings.Topic = "orders"
		must(cl.CreateSubscription(ctx, settings))
		r := &reader{t: t, settings: settings, done: map[int]bool{}}
		readers = append(readers, r)
		if settings.GetName() == "stream" {
			c.Go(r.stream)
		} else {
			c.Go(r.run)
			c.Go(r.run)
		}
	}
	producer := must(cl.NewProducer(ctx, "orders", client.WithCompression(client.Compression(c.Seed()%3))))
	c.StartFaults()
	results := map[client.Result]string{}
	for i := range count {
		m := &client.Message{Key: fmt.Append(nil, i%workloadKeys), Payload: fmt.Append(nil, i)}
		must(0, producer.PublishAsync(ctx, m, func(r client.Result, err error) {
			if results[r] = strconv.Itoa(i); err != nil {
				t.Errorf("publish %d: %v", i, err)
			}
		}))
		time.Sleep(300 * time.Millisecond)
	}
	c.Heal()
	healed := time.Now()
	must(0, producer.Close(ctx))
	for _, r := range readers {
		c.AwaitAcked(r.name())
		r.mu.Lock()
		if len(r.done) != count || time.Since(healed) > time.Minute {
			t.Errorf("%s processed %d of %d messages, %v after healing", r.name(), len(r.done), count, time.Since(healed))
		}
		r.mu.Unlock()
	}
	for r, want := range results {
		page := must(cl.Fetch(ctx, client.FetchRequest{Topic: "orders", Partition: r.Partition, Offset: r.Offset,
			MaxMessages: 1}))
		if got := string(page.Messages[0].Payload); got != want {
			t.Errorf("message %s was confirmed at %+v, which holds message %s", want, r, got)
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestMixedWorkload(t *testing.T) { apptest.Run(t, apptest.Options{}, mixedWorkload) }
