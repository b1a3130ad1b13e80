package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// The code in neighbor*.go holds the workloads of the noisy-neighbor scenario. Each uses its own topic
// and checks its own outcome. The noisy phase runs these at once: expensive filters, oversized and
// malformed requests, 1,100 partitions, 50 workers, a busy key, failing handlers and long nacks.
// The tenants phase runs those of tenants.go, each as a principal of its own.

type subscription = tapedeckv1.CreateSubscriptionRequest

const shared = tapedeckv1.Mode_MODE_SHARED

// neighbors runs workloads against one cluster.
type neighbors struct {
	cluster   *harness.Cluster
	addresses []string
	broker    string            // the first node's Kafka address
	tokens    map[string]string // by tenant
	endpoint  *pushEndpoint     // set by PrepareTenants
	client    *client.Client
	http      *http.Client
	rpc       tapedeckv1connect.PubSubServiceClient // of the first node, without retries
	log       func(format string, args ...any)
}

// newNeighbors returns workloads for a running cluster with authentication. They do not use the principal of its steady
// load.
func newNeighbors(ctx context.Context, c *harness.Cluster, broker string, log func(format string, args ...any),
) (*neighbors, error) {
	token, err := newPrincipal(ctx, c, "neighbor", "publish,consume,manage *", "monitor")
	if err != nil {
		return nil, err
	}
	n := &neighbors{cluster: c, addresses: c.Addresses(), broker: broker, tokens: map[string]string{}, log: log,
		http: &http.Client{Transport: c.Security.TransportAs(token, &http.Transport{})}}
	n.client, err = client.New(client.Config{Addresses: n.addresses, Token: token, CallTimeout: 2 * time.Minute,
		TLSFiles: client.TLSFiles{CA: c.Security.CAFile()}})
	if err != nil {
		return nil, err
	}
	n.rpc = tapedeckv1connect.NewPubSubServiceClient(
		connect.NewClient(connecthttp.NewTransport(n.http, "http://"+n.addresses[0])))
	return n, nil
}

// newPrincipal returns a token of a principal, and grants it permissions.
func newPrincipal(ctx context.Context, c *harness.Cluster, name string, grants ...string) (string, error) {
	token, err := c.CLI().Run(ctx, "token create "+name, "")
	for _, grant := range grants {
		err = errors.Join(err, c.CLI().RunAll(ctx, "acl grant "+name+" "+grant))
	}
	return strings.TrimSpace(token), err
}

// Close closes idle connections and the push endpoint.
func (n *neighbors) Close() {
	n.client.Close()
	n.http.CloseIdleConnections()
	if n.endpoint != nil {
		n.endpoint.Close()
	}
}

// workloads maps topic names to the functions that use them.
type workloads map[string]func(ctx context.Context, topic string) error

// Run runs the workloads that stress expansion, file descriptors and work queues, all at once.
func (n *neighbors) Run(ctx context.Context) error {
	return n.runAll(ctx, workloads{
		"alternating-filter":    n.alternatingFilter,
		"compressible":          n.compressible,
		"large-health-check":    n.largeHealthCheck,
		"s2-stream":             n.s2Stream,
		"many-partitions":       n.manyPartitions,
		"many-workers":          n.manyWorkers,
		"busy-key":              n.busyKey,
		"crashing-worker":       n.crashingWorker,
		"handler-error-ordered": n.handlerError(tapedeckv1.Mode_MODE_ORDERED),
		"handler-error-shared":  n.handlerError(shared),
		"long-nack-ordered":     n.longNack(tapedeckv1.Mode_MODE_ORDERED),
		"long-nack-shared":      n.longNack(shared),
		"concurrent-handlers":   n.concurrentHandlers,
	})
}

// Verify checks the state that Run left, after the nodes were restarted.
func (n *neighbors) Verify(ctx context.Context) error {
	return n.runAll(ctx, workloads{
		"many-partitions":   n.readManyPartitions,
		"long-nack-ordered": n.stillDelayed,
		"long-nack-shared":  n.stillDelayed,
	})
}

func (n *neighbors) runAll(ctx context.Context, all workloads) (err error) {
	results := make(chan error)
	for topic, run := range all {
		go func() {
			if err := run(ctx, topic); err != nil {
				n.log("%s: FAILED: %v", topic, err)
				results <- fmt.Errorf("%s: %w", topic, err)
				return
			}
			n.log("%s: ok", topic)
			results <- nil
		}()
	}
	for range all {
		err = errors.Join(err, <-results)
	}
	return err
}

// parallel runs count calls of f at once. The first error cancels the others and is returned.
func parallel(ctx context.Context, count int, f func(ctx context.Context, i int) error) (first error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var calls sync.WaitGroup
	var once sync.Once
	for i := range count {
		calls.Go(func() {
			if err := f(ctx, i); err != nil {
				once.Do(func() { first = err })
				cancel()
			}
		})
	}
	calls.Wait()
	return first
}

// neighborRetry repeats an RPC while the cluster is throttling or electing.
func neighborRetry[Req, Res any](ctx context.Context, rpc func(context.Context, Req) (Res, error), req Req) (Res,
	error) {
	for {
		res, err := rpc(ctx, req)
		if code := connect.CodeOf(err); code != connect.CodeUnavailable && code != connect.CodeResourceExhausted {
			return res, err
		}
		select {
		case <-ctx.Done():
			return res, err
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// ref names the subscription of a workload's topic.
func ref(topic string) string { return topic + "/s" }

// dataset describes a topic and its content.
type dataset struct {
	partitions   int           // 0 means 1; message i goes to partition i modulo this
	subscription *subscription // optional
	count        int
	message      func(i int) *client.Message // nil means 100 zero bytes
	options      []client.ProducerOption
}

// create creates and fills a topic.
func (n *neighbors) create(ctx context.Context, topic string, d dataset) error {
	partitions := max(d.partitions, 1)
	_, err := n.client.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: topic, Partitions: uint32(partitions)})
	if err == nil && d.subscription != nil {
		d.subscription.Topic, d.subscription.Name = topic, "s"
		_, err = n.client.CreateSubscription(ctx, d.subscription)
	}
	if err != nil {
		return fmt.Errorf("create: %w", err)
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	p, err := n.client.NewProducer(ctx, topic, d.options...)
	if err != nil {
		return err
	}
	for i := 0; i < d.count && err == nil; i++ {
		m := &client.Message{Payload: make([]byte, 100)}
		if d.message != nil {
			m = d.message(i)
		}
		err = p.PublishTo(ctx, uint32(i%partitions), m, func(_ client.Result, err error) {
			if err != nil {
				fail(fmt.Errorf("publish: %w", err))
			}
		})
	}
	return errors.Join(err, p.Close(ctx), context.Cause(ctx))
}

type handler = func(context.Context, *client.Message) error

// consume runs subscribers until they have handled want distinct messages. handle may be nil.
func (n *neighbors) consume(
	ctx context.Context, topic string, subscribers, want int, handle handler, options ...client.SubscriberOption,
) error {
	ctx, finish := context.WithCancel(ctx)
	defer finish()
	var mu sync.Mutex
	seen := map[[2]uint64]bool{}
	err := parallel(ctx, subscribers, func(ctx context.Context, _ int) error {
		s, err := n.client.Subscribe(ctx, ref(topic), options...)
		if err != nil {
			return err
		}
		return s.Run(ctx, func(ctx context.Context, m *client.Message) error {
			if handle != nil {
				if err := handle(ctx, m); err != nil {
					return err
				}
			}
			mu.Lock()
			defer mu.Unlock()
			if seen[[2]uint64{uint64(m.Partition), m.Offset}] = true; len(seen) == want {
				finish()
			}
			return nil
		})
	})
	if len(seen) != want {
		return errors.Join(fmt.Errorf("handled %d of %d messages", len(seen), want), err)
	}
	return nil
}
