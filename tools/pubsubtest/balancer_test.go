//go:build integration

package pubsubtest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/live"
	adapter "github.com/tapedeck/tapedeck/node/live/pubsub"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// resumesIn is the manual's limit for clients whose node has become unavailable.
const resumesIn = 15 * time.Second

// isolatedConn is a connection between nodes that loses everything once it is cut.
type isolatedConn struct {
	net.Conn
	isCut *atomic.Bool
}

func (c isolatedConn) Write(p []byte) (int, error) {
	if c.isCut.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// balancedCluster has three nodes behind a TCP proxy. The proxy passes each new connection to the first node whose
// /healthz has passed, and never closes one by itself.
type balancedCluster struct {
	*livetest.Cluster
	address  string
	tls      *tls.Config // nil: plaintext
	isolated atomic.Bool // n1 has lost its peers
	healthy  [3]atomic.Bool
}

func startBalancedCluster(t *testing.T, withTLS bool) *balancedCluster {
	b := &balancedCluster{}
	b.Cluster = livetest.StartWith(t, 3, livetest.Options{TLS: withTLS, Configure: func(cfg *live.Config) {
		cfg.Adapter = adapter.Config{Partitions: 1}.Adapter
		cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err == nil && (cfg.ID == "n1" || address == cfg.Peers[0].Address) {
				conn = isolatedConn{Conn: conn, isCut: &b.isolated}
			}
			return conn, err
		}
	}})
	t.Cleanup(func() { b.isolated.Store(false) })
	if withTLS {
		files, err := b.ClientTLS("")
		check(t, err)
		authority, err := os.ReadFile(files.CA)
		check(t, err)
		b.tls = &tls.Config{RootCAs: x509.NewCertPool()}
		b.tls.RootCAs.AppendCertsFromPEM(authority)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	b.address = listener.Addr().String()
	for i := range b.healthy {
		b.healthy[i].Store(true)
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go b.forward(conn)
		}
	}()
	return b
}

// checkHealth asks a node once a second.
func (b *balancedCluster) checkHealth(ctx context.Context, node int) {
	url := "http://" + b.Addresses()[node] + "/healthz"
	if b.tls != nil {
		url = "https://" + b.Addresses()[node] + "/healthz"
	}
	checker := &http.Client{Transport: &http.Transport{TLSClientConfig: b.tls, DisableKeepAlives: true}}
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil) // the URL is valid
		res, err := checker.Do(req)
		b.healthy[node].Store(err == nil && res.StatusCode == http.StatusOK)
		if err == nil {
			_ = res.Body.Close()
		}
	}
}

func (b *balancedCluster) forward(in net.Conn) {
	defer func() { _ = in.Close() }()
	for i, address := range b.Addresses() {
		if !b.healthy[i].Load() {
			continue
		}
		out, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(out, in)
			_ = out.Close()
		}()
		_, _ = io.Copy(in, out)
		return
	}
}

func (b *balancedCluster) google(t *testing.T) *pubsub.Client {
	transport := insecure.NewCredentials()
	if b.tls != nil {
		transport = credentials.NewTLS(b.tls)
	}
	options := append(anonymous(b.address), option.WithGRPCDialOption(grpc.WithTransportCredentials(transport)))
	c, err := pubsub.NewClient(t.Context(), project, options...)
	check(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// native returns a client that can reach only the balancer.
func (b *balancedCluster) native(t *testing.T, noDirect bool) *client.Client {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != b.address {
			return nil, fmt.Errorf("no route to %s", address)
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	c, err := client.New(client.Config{Addresses: []string{b.address}, NoDirect: noDirect, TLS: b.tls, Dial: dial})
	check(t, err)
	t.Cleanup(c.Close)
	return c
}

// progress has the latest time at which each client got something done.
type progress struct{ sync.Map }

func (p *progress) checkSince(since time.Time, names []string) (err error) {
	for _, name := range names {
		if at, ok := p.Load(name); !ok || at.(time.Time).Before(since) {
			err = errors.Join(err, fmt.Errorf("%s has made no progress", name))
		}
	}
	return err
}

// TestIntegrationBalancer isolates the node to which a balancer has connected all clients.
func TestIntegrationBalancer(t *testing.T) {
	t.Parallel()
	for _, withTLS := range []bool{false, true} {
		t.Run(fmt.Sprint("TLS=", withTLS), func(t *testing.T) {
			t.Parallel()
			testBalancer(t, startBalancedCluster(t, withTLS))
		})
	}
}

func testBalancer(t *testing.T, b *balancedCluster) {
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	var done progress
	names := startGoogleLoad(ctx, t, b, &running, &done)
	for _, noDirect := range []bool{true, false} {
		names = append(names, startNativeLoad(ctx, t, b, noDirect, &running, &done)...)
	}
	eventually(t, func(context.Context) error { return done.checkSince(time.Time{}, names) })
	b.isolated.Store(true)
	isolatedAt := time.Now()
	for node := range b.healthy {
		running.Go(func() { b.checkHealth(ctx, node) })
	}
	eventually(t, func(context.Context) error {
		if b.healthy[0].Load() {
			return errors.New("n1 passes its health check")
		}
		return nil
	})
	failedAt := time.Now()
	for done.checkSince(failedAt, names) != nil && time.Since(isolatedAt) < resumesIn {
		time.Sleep(100 * time.Millisecond)
	}
	check(t, done.checkSince(failedAt, names))
	t.Logf("all clients have resumed after %v", time.Since(isolatedAt))
}

// every calls f ten times a second.
func every(ctx context.Context, f func()) {
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		f()
	}
}

func startGoogleLoad(ctx context.Context, t *testing.T, b *balancedCluster, running *sync.WaitGroup, done *progress,
) []string {
	c := b.google(t)
	createTopic(t, c, "cloud")
	createSubscription(t, c, subscription("cloud", "cloud"))
	publisher := c.Publisher("cloud")
	running.Go(func() {
		every(ctx, func() {
			result := publisher.Publish(ctx, &pubsub.Message{Data: []byte("m")})
			running.Go(func() {
				if _, err := result.Get(ctx); err == nil {
					done.Store("Google's publisher", time.Now())
				}
			})
		})
	})
	subscriber := b.google(t).Subscriber("cloud")
	running.Go(func() {
		err := subscriber.Receive(ctx, func(_ context.Context, m *pubsub.Message) {
			m.Ack()
			done.Store("Google's subscriber", time.Now())
		})
		if err != nil {
			t.Error(err)
		}
	})
	return []string{"Google's publisher", "Google's subscriber"}
}

func startNativeLoad(ctx context.Context, t *testing.T, b *balancedCluster, noDirect bool, running *sync.WaitGroup,
	done *progress,
) []string {
	topic := fmt.Sprint("nodirect-", noDirect)
	names := []string{"the producer of " + topic, "the subscriber of " + topic, "the tail of " + topic}
	c := b.native(t, noDirect)
	_, err := c.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: topic})
	check(t, err)
	_, err = c.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: topic, Name: "s"})
	check(t, err)
	// Concurrent calls leave many idle connections to the node.
	var calls sync.WaitGroup
	for range 40 {
		calls.Go(func() { _, _ = c.Fetch(ctx, client.FetchRequest{Topic: topic, Wait: 200 * time.Millisecond}) })
	}
	calls.Wait()

	producer, err := c.NewProducer(ctx, topic)
	check(t, err)
	running.Go(func() {
		every(ctx, func() {
			if _, err := producer.Publish(ctx, &client.Message{}); err == nil {
				done.Store(names[0], time.Now())
			}
		})
	})
	subscriber, err := b.native(t, noDirect).Subscribe(ctx, topic+"/s")
	check(t, err)
	running.Go(func() {
		err := subscriber.Run(ctx, func(context.Context, *client.Message) error {
			done.Store(names[1], time.Now())
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
	tail, err := b.native(t, noDirect).Tail(ctx, &tapedeckv1.TailRequest{Topic: topic})
	check(t, err)
	running.Go(func() {
		for _, err := range tail.Messages(ctx) {
			if err != nil {
				t.Error(err)
			}
			done.Store(names[2], time.Now())
		}
	})
	return names
}
