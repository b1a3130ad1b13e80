//go:build integration

package incidenttest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

const (
	golang     = "go"
	typescript = "typescript"
	python     = "python"
	push       = "push"

	// memberName is the name of a subscription's first consumer.
	memberName = "worker-7"
)

type mode string

const (
	ordered    mode = "ordered"
	shared     mode = "shared"
	keyOrdered mode = "key-ordered"
)

// handler is the application. It gets a message's number.
type handler func(ctx context.Context, number int) error

// delayError is the result of a handler that asks for a delay, and has not failed.
type delayError time.Duration

func (delayError) Error() string { return "retry later" }

// consumer is one kind of client.
type consumer struct {
	*site
	kind string
	// concurrency is the number of handlers that run at once.
	concurrency int
	worker      *process // of TypeScript and Python
}

func newConsumer(t *testing.T, s *site, kind string) *consumer {
	c := &consumer{site: s, kind: kind, concurrency: partitions}
	switch kind {
	case typescript:
		output(t, "make", "-s", "bin/incident-worker.mjs")
		c.worker = startProcess(t, nil, "node", append([]string{"bin/incident-worker.mjs"}, s.cluster.Addresses()...)...)
	case python:
		const script = "tools/pubsubtest/testdata/run.sh"
		installPython.Do(func() { output(t, "sh", script, "python", "install") })
		env := []string{"PUBSUB_EMULATOR_HOST=" + c.pubsubEndpoint(t), "no_grpc_proxy=127.0.0.1",
			"NO_GCE_CHECK=true", "METADATA_SERVER_DETECTION=none", "OTEL_SDK_DISABLED=true"}
		c.worker = startProcess(t, env, "sh", script, "python", "run", "incident_worker.py")
		c.concurrency = 10 // the library's default
	}
	if c.worker != nil {
		c.worker.command(t, "ping")
	}
	return c
}

var installPython sync.Once

func (c *consumer) pubsubEndpoint(t *testing.T) string {
	endpoint := c.cluster.Nodes[0].Address
	if address, err := netip.ParseAddrPort(endpoint); err != nil || !address.Addr().IsLoopback() {
		t.Fatalf("refusing to connect to %q: not a loopback address", endpoint)
	}
	return endpoint
}

func (c *consumer) supports(m mode) bool {
	return m != ordered || c.kind == golang || c.kind == typescript
}

// subscription belongs to one consumer.
type subscription struct {
	*consumer
	t *testing.T
	// ref is the native name, and alias the one in the Pub/Sub API.
	ref, alias string
	// address is where the handler listens.
	address string
	// handlers starts as the consumer's concurrency.
	handlers int
	// member is the name of a Go or TypeScript consumer.
	member string
	// via is the only node that a Go consumer uses; nil: any.
	via *harness.Node
}

// subscribe creates a subscription with the default settings of the consumer's protocol.
func (c *consumer) subscribe(t *testing.T, topic, name string, m mode) *subscription {
	s := &subscription{consumer: c, t: t, ref: topic + "/" + name, address: must(ports.Reserve(1))(t)[0],
		handlers: c.concurrency, member: memberName}
	if c.kind == python {
		s.createThroughPubSub(topic, name, m)
		return s
	}
	request := &tapedeckv1.CreateSubscriptionRequest{Topic: topic, Name: name, KeyOrdered: m == keyOrdered}
	if m != ordered {
		request.Mode = tapedeckv1.Mode_MODE_SHARED
	}
	if c.kind == push {
		request.Push = &tapedeckv1.PushConfig{Url: new(s.url()), Format: tapedeckv1.PushFormat_PUSH_FORMAT_RAW,
			Concurrency: uint32(c.concurrency)}
	}
	must(c.admin.CreateSubscription(t.Context(), request))(t)
	return s
}

func (s *subscription) createThroughPubSub(topic, name string, m mode) {
	s.alias = fmt.Sprintf("projects/%s/subscriptions/%s", topic, name)
	s.ref = fmt.Sprintf("%s/%s.%s", topic, topic, name)
	url := fmt.Sprintf("http://%s/v1/%s", s.pubsubEndpoint(s.t), s.alias)
	body := fmt.Sprintf(`{"topic": "projects/_/topics/%s", "enableMessageOrdering": %t}`, topic, m == keyOrdered)
	eventually(s.t, patience, func() error {
		request := must(http.NewRequestWithContext(s.t.Context(), http.MethodPut, url, strings.NewReader(body)))(s.t)
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer func() { _ = response.Body.Close() }()
		// After an election, an earlier try may have succeeded.
		if response.StatusCode == http.StatusOK || response.StatusCode == http.StatusConflict {
			return nil
		}
		text, _ := io.ReadAll(response.Body)
		return fmt.Errorf("create %s: %s", s.alias, text)
	})
}

func (s *subscription) url() string { return "http://" + s.address + "/" }

// cli runs `tapedeck subscription VERB REF FLAGS`.
func (s *subscription) cli(verb, flags string) {
	s.t.Helper()
	command := fmt.Sprintf("subscription %s %s --timeout 1m %s", verb, s.ref, flags)
	check(s.t, s.cluster.CLI().RunAll(s.t.Context(), command))
}

func (s *subscription) describe() (*tapedeckv1.GetSubscriptionResponse, error) {
	return s.admin.GetSubscription(s.t.Context(), &tapedeckv1.GetSubscriptionRequest{Subscription: s.ref})
}

// consume starts the consumer. It runs until the test ends or stop is called.
func (s *subscription) consume(handle handler) (stop func()) {
	var end func()
	switch s.kind {
	case golang:
		end = s.runGoClient(handle)
	case push:
		end = s.serve(handle)
	default:
		name := s.ref
		if s.kind == python {
			name = s.alias
		}
		closeServer := s.serve(handle)
		s.worker.command(s.t, "start", name, s.url(), s.member, strconv.Itoa(s.handlers))
		end = func() {
			defer closeServer()
			s.worker.command(s.t, "stop", name)
		}
	}
	stop = sync.OnceFunc(end)
	s.t.Cleanup(stop)
	return stop
}

func (s *subscription) runGoClient(handle handler) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(stop)
	cl := s.newClient(s.t)
	if s.via != nil {
		cl = s.via.Client
	}
	subscriber := must(cl.Subscribe(ctx, s.ref, client.WithMember(s.member, false),
		client.WithConcurrency(s.handlers), client.WithContinueOnError(nil)))(s.t)
	running.Go(func() {
		err := subscriber.Run(ctx, func(ctx context.Context, m *client.Message) error {
			number, err := strconv.Atoi(string(m.Payload))
			if err == nil {
				err = handle(ctx, number)
			}
			if delay, ok := errors.AsType[delayError](err); ok {
				m.Nack(time.Duration(delay))
				return nil
			}
			return err
		})
		if ctx.Err() == nil {
			s.t.Errorf("Run has ended: %v", err)
		}
	})
	return stop
}

// serve offers the handler over HTTP, with the statuses of a push endpoint.
func (s *subscription) serve(handle handler) (stop func()) {
	respond := func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		number, err := strconv.Atoi(string(body))
		if err == nil {
			err = handle(r.Context(), number)
		}
		if delay, ok := errors.AsType[delayError](err); ok {
			w.Header().Set("Retry-After", fmt.Sprint(int(time.Duration(delay).Seconds())))
			w.WriteHeader(http.StatusTooManyRequests)
		} else if err != nil {
			w.WriteHeader(http.StatusInternalServerError)
			_, _ = io.WriteString(w, err.Error())
		}
	}
	server := &http.Server{Handler: http.HandlerFunc(respond), ReadHeaderTimeout: patience}
	listener := must(net.Listen("tcp", s.address))(s.t)
	go func() { _ = server.Serve(listener) }()
	return func() { _ = server.Close() }
}
