package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/livetest"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func openProducer(t *testing.T, c *client.Client, opts ...client.ProducerOption) *client.Producer {
	t.Helper()
	p, err := c.NewProducer(t.Context(), "orders", opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close(t.Context()) })
	return p
}

func TestCallerOwnsItsMemoryAfterADeadline(t *testing.T) {
	apptest.Run(t, apptest.Options{Nodes: 1}, func(t *testing.T, cluster *apptest.Cluster) {
		c := cluster.Client()
		cluster.CreateTopic("orders", 1)
		p := openProducer(t, c)
		cluster.Crash("n1")
		m := &client.Message{Key: []byte("a"), Payload: []byte("1"), Attributes: map[string]string{"n": "x"}}
		_, single := p.Publish(within(t, time.Second), m)
		m.Key[0], m.Payload[0], m.Attributes["n"] = 'b', '2', "y"
		_, batch := p.PublishBatch(within(t, time.Second), []*client.Message{m})
		m.Key[0], m.Payload[0], m.Attributes["n"] = 'c', '3', "z"
		cluster.Heal()
		if err := p.Close(t.Context()); err != nil || single == nil || batch == nil {
			t.Fatalf("Publish: %v; PublishBatch: %v; Close: %v", single, batch, err)
		}
		fetched, err := c.Fetch(t.Context(), client.FetchRequest{Topic: "orders"})
		if err != nil {
			t.Fatal(err)
		}
		var stored []string
		for _, m := range fetched.Messages {
			stored = append(stored, string(m.Key)+string(m.Payload)+m.Attributes["n"])
		}
		if want := []string{"a1x", "b2y"}; !slices.Equal(stored, want) {
			t.Errorf("stored %q, want %q", stored, want)
		}
	})
}

func TestProducersFollowARecreatedTopic(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		c, ctx := cluster.Client(), t.Context()
		createTopic(t, c, "orders", 2)
		// Without idempotence, only the topic's ID reveals the change.
		producers := []*client.Producer{openProducer(t, c), openProducer(t, c, client.WithoutIdempotence())}
		var messages []*client.Message
		for i := range 20 {
			messages = append(messages, &client.Message{Key: fmt.Append(nil, "key-", i)})
		}
		for _, partitions := range []uint32{4, 2} {
			if _, err := c.DeleteTopic(ctx, &tapedeckv1.DeleteTopicRequest{Topic: "orders", Force: true}); err != nil {
				t.Fatal(err)
			}
			createTopic(t, c, "orders", partitions)
			for _, p := range producers {
				results, err := p.PublishBatch(ctx, messages)
				if err != nil {
					t.Fatalf("%d partitions: %v", partitions, err)
				}
				for i, r := range results {
					want := client.PartitionFor(messages[i].Key, partitions, tapedeckv1.KeyHash_KEY_HASH_MURMUR2)
					if r.Partition != want {
						t.Errorf("%s is in partition %d of %d, want %d", messages[i].Key, r.Partition, partitions, want)
					}
				}
			}
			if _, err := c.Schedule(ctx, "orders", client.ScheduledMessage{Message: messages[0], Delay: time.Hour}); err != nil {
				t.Fatal(err)
			}
			listed, err := c.ListScheduled(ctx, &tapedeckv1.ListScheduledRequest{Topic: "orders"})
			if len(listed.GetMessages()) != 1 {
				t.Errorf("scheduled messages: %v, %v", listed, err)
			}
		}
	})
}

func TestAProxysNotFoundDoesNotEndASubscriber(t *testing.T) {
	target, err := url.Parse("http://" + livetest.Start(t, 1).Addresses()[0])
	if err != nil {
		t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(target)
	var pulls atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/Pull") && pulls.Add(1) <= 3 {
			http.NotFound(w, r)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	c, ctx := clientWith(t, client.Config{Addresses: []string{proxy.URL}, NoDirect: true}), t.Context()
	_, topicErr := c.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: "orders", Replicas: 1})
	_, err = c.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "orders", Name: "mail"})
	if err := errors.Join(topicErr, err); err != nil {
		t.Fatal(err)
	}
	publishMany(t, c, "orders", 10)
	receive(t, c, "orders/mail", 10)
}

func TestWaitForReadyOutlastsAnOutage(t *testing.T) {
	apptest.Run(t, apptest.Options{Nodes: 1}, func(t *testing.T, cluster *apptest.Cluster) {
		cluster.CreateTopic("orders", 1, "mail")
		cfg := cluster.ClientConfig()
		cfg.WaitForReady = true
		c := clientWith(t, cfg)
		for name, start := range map[string]func(context.Context, string) error{
			"NewProducer": func(ctx context.Context, topic string) error {
				p, err := c.NewProducer(ctx, topic)
				if err != nil {
					return err
				}
				return p.Close(ctx)
			},
			"Subscribe": func(ctx context.Context, topic string) error {
				_, err := c.Subscribe(ctx, topic+"/mail")
				return err
			},
		} {
			cluster.Crash("n1")
			ctx := within(t, 20*time.Second)
			if e, ok := errors.AsType[*client.Error](start(ctx, "orders")); !ok || ctx.Err() == nil {
				t.Errorf("%s before its deadline: %v", name, e)
			}
			started := make(chan error, 1)
			go func() { started <- start(t.Context(), "orders") }()
			time.Sleep(time.Minute)
			cluster.Heal()
			if err := <-started; err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if err := start(t.Context(), "missing"); err == nil {
				t.Errorf("%s accepted a missing topic", name)
			}
		}
	})
}
