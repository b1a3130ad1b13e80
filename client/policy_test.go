package client_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/linkcases"
	"github.com/tapedeck/tapedeck/internal/testkit/memnet"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// entryPoint uses the topic orders, which has one message, and a new subscription. It calls inject to start the fault.
type entryPoint func(ctx context.Context, c *client.Client, subscription string, inject func()) error

var fromOffset0 = &tapedeckv1.TailRequest{Topic: "orders", Start: &tapedeckv1.TailRequest_Earliest{}}

var entryPoints = map[string]entryPoint{
	"producer start": func(ctx context.Context, c *client.Client, _ string, inject func()) error {
		inject()
		_, err := c.NewProducer(ctx, "other")
		return err
	},
	"producer": func(ctx context.Context, c *client.Client, _ string, inject func()) error {
		p, err := c.NewProducer(ctx, "other")
		if err != nil {
			return err
		}
		inject()
		_, err = p.Publish(ctx, &client.Message{})
		return err
	},
	"subscriber start": func(ctx context.Context, c *client.Client, subscription string, inject func()) error {
		inject()
		_, err := c.Subscribe(ctx, subscription)
		return err
	},
	"subscriber": func(ctx context.Context, c *client.Client, subscription string, inject func()) error {
		s, err := c.Subscribe(ctx, subscription)
		if err != nil {
			return err
		}
		inject()
		acked := make(chan error, 2)
		go func() {
			acked <- s.Run(ctx, func(ctx context.Context, m *client.Message) error {
				acked <- m.AckAndWait(ctx)
				return nil
			})
		}()
		return <-acked
	},
	"stream": func(ctx context.Context, c *client.Client, subscription string, inject func()) error {
		inject()
		for _, err := range c.StreamPull(ctx, &tapedeckv1.StreamPullRequest{Subscription: subscription}) {
			return err
		}
		return ctx.Err()
	},
	"tail start": func(ctx context.Context, c *client.Client, _ string, inject func()) error {
		inject()
		_, err := c.Tail(ctx, fromOffset0)
		return err
	},
	"tail": func(ctx context.Context, c *client.Client, _ string, inject func()) error {
		tail, err := c.Tail(ctx, fromOffset0)
		if err != nil {
			return err
		}
		inject()
		for _, err := range tail.Messages(ctx) {
			return err
		}
		return ctx.Err()
	},
	"read": func(ctx context.Context, c *client.Client, _ string, inject func()) error {
		inject()
		_, err := c.Fetch(ctx, client.FetchRequest{Topic: "orders"})
		return err
	},
	"ack": func(ctx context.Context, c *client.Client, subscription string, inject func()) error {
		for pulled, err := range c.StreamPull(ctx, &tapedeckv1.StreamPullRequest{Subscription: subscription}) {
			if err == nil {
				inject()
				_, err = c.Ack(ctx, &tapedeckv1.AckRequest{Subscription: subscription, Member: pulled.GetMember(),
					Generation: pulled.GetGeneration(), UpTo: []*tapedeckv1.AckUpTo{{NextOffset: 1}}})
			}
			return err
		}
		return ctx.Err()
	},
}

// throughProxies returns a client whose addresses lead to the given handlers.
func throughProxies(t *testing.T, handlers ...http.Handler) (_ *client.Client, stop func()) {
	process := memnet.New(func() time.Duration { return 0 }).Process("127.0.0.1")
	cfg := client.Config{NoDirect: true, Dial: process.Dial}
	for i, h := range handlers {
		listener := process.Listen(fmt.Sprint(i + 1))
		server := &http.Server{Handler: h}
		t.Cleanup(func() { _ = server.Close() })
		go func() { _ = server.Serve(listener) }()
		cfg.Addresses = append(cfg.Addresses, listener.Addr().String())
	}
	c := clientWith(t, cfg)
	return c, func() {
		_ = c.Shutdown(within(t, time.Second))
		process.Kill()
	}
}

func TestEveryEntryPointFollowsThePolicy(t *testing.T) {
	cases := linkcases.Load()
	apptest.Run(t, apptest.Options{Nodes: 1}, func(t *testing.T, cluster *apptest.Cluster) {
		admin, node := cluster.Client(), cluster.ClientConfig()
		cluster.CreateTopic("orders", 1)
		cluster.CreateTopic("other", 1)
		cluster.Publish("orders", "", "lamp")
		subscriptions := 0
		for _, fault := range cases.Faults {
			for name, use := range entryPoints {
				subscriptions++
				request := &tapedeckv1.CreateSubscriptionRequest{Topic: "orders", Name: fmt.Sprint("s", subscriptions),
					Start: &tapedeckv1.CreateSubscriptionRequest_Earliest{}}
				if _, err := admin.CreateSubscription(t.Context(), request); err != nil {
					t.Fatal(err)
				}
				if problem := checkPolicy(t, node, cases, fault, name, use, "orders/"+request.GetName()); problem != "" {
					t.Errorf("%s, %s: %s", fault.Name, name, problem)
				}
			}
		}
	})
}

func checkPolicy(t *testing.T, node client.Config, cases linkcases.Cases, fault linkcases.Fault,
	name string, use entryPoint, subscription string,
) (problem string) {
	proxy, healthy := linkcases.NewProxy(node.Addresses[0], node.Dial), linkcases.NewProxy(node.Addresses[0], node.Dial)
	defer proxy.Close()
	defer healthy.Close()
	handlers := []http.Handler{proxy}
	isFrozen := fault.Connection == "frozen"
	if isFrozen {
		handlers = append(handlers, healthy)
	}
	c, stop := throughProxies(t, handlers...)
	defer stop()

	want, repeats := fault.Outcome(name), cases.Repeats
	if want != 0 {
		repeats = math.MaxInt
	}
	began := time.Now()
	err := use(within(t, time.Minute), c, subscription, func() { proxy.Inject(fault, repeats) })
	took := time.Since(began)

	var got connect.Code
	if e, ok := errors.AsType[*client.Error](err); ok {
		got = e.Code
	}
	limit := 3 * time.Second // for backoffs
	if isFrozen {
		limit = time.Duration(cases.MaxPauseMs+200) * time.Millisecond
	}
	switch {
	case !proxy.HasFailed():
		return "no request got the fault"
	case got != want || (want == 0 && err != nil):
		return fmt.Sprintf("got %v (%v), want %v", got, err, want)
	case took > limit:
		return fmt.Sprintf("took %v", took)
	}
	return ""
}
