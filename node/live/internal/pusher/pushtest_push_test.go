package pusher_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/emptypb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// This file tests push subscriptions on real nodes, through the public API.

// rig is a node with push subscriptions on the topic t, and their endpoint.
type rig struct {
	*client.Client
	t       *testing.T
	address string

	mu             sync.Mutex
	open, mostOpen int            // connections of the node
	posts          map[string]int // by subscription
}

type countedConn struct {
	net.Conn
	closed func()
}

func (c countedConn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// start gives the node 16 connections for push.
func start(t *testing.T, subscriptions int) *rig {
	t.Parallel()
	r := &rig{t: t, posts: map[string]int{}}
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		r.locked(func() { r.posts[req.URL.Path]++ })
	}))
	t.Cleanup(endpoint.Close)
	cluster := livetest.StartWith(t, 1, livetest.Options{Configure: func(cfg *live.Config) {
		cfg.OpenFiles, cfg.Memory, cfg.Log = 128, 256<<20, slog.New(slog.DiscardHandler)
		cfg.Push = live.PushConfig{Allow: []string{"loopback"}, Dial: r.dial}
	}})
	r.address = cluster.Addresses()[0]
	r.Client = must(client.New(client.Config{Addresses: cluster.Addresses()}))
	t.Cleanup(r.Close)
	must(r.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "t", Partitions: 1, Replicas: 1}))
	for i := range subscriptions {
		must(r.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: fmt.Sprint("s", i),
			Mode: tapedeckv1.Mode_MODE_SHARED, Push: &tapedeckv1.PushConfig{Url: new(fmt.Sprint(endpoint.URL, "/s", i))}}))
	}
	return r
}

func (r *rig) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *rig) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	r.locked(func() {
		r.open++
		r.mostOpen = max(r.mostOpen, r.open)
	})
	return countedConn{conn, sync.OnceFunc(func() { r.locked(func() { r.open-- }) })}, nil
}

func (r *rig) eventually(what string, done func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("never true: %s", what)
		}
	}
}

func (r *rig) publish(partition uint32, size int) {
	r.t.Helper()
	body := fmt.Sprintf(`{"topic":"t","partition":%d,"messages":[{"payload":%q}]}`, partition,
		strings.Repeat("AAAA", size/3))
	resp, err := http.Post("http://"+r.address+"/tapedeck.v1.PubSubService/Publish", "application/json",
		strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		r.t.Fatalf("publish: %s", must(io.ReadAll(resp.Body)))
	}
}

// awaitPosts waits until each of the first subscriptions has posted a number of messages.
func (r *rig) awaitPosts(subscriptions, posts int) {
	r.t.Helper()
	for i := range subscriptions {
		r.eventually(fmt.Sprintf("s%d has posted %d messages", i, posts), func() (done bool) {
			r.locked(func() { done = r.posts[fmt.Sprint("/s", i)] >= posts })
			return done
		})
	}
}

func (r *rig) awaitIdle(subscriptions int) {
	r.t.Helper()
	r.eventually("the subscriptions are idle", func() bool {
		resp, err := http.Get("http://" + r.address + "/metrics")
		if err != nil {
			r.t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		line := `tapedeck_push_idle{node="n1"} ` + strconv.Itoa(subscriptions) + "\n"
		return strings.Contains(string(must(io.ReadAll(resp.Body))), line)
	})
}

func TestSubscriptionsTakeTurnsAtTheConnections(t *testing.T) {
	const subscriptions = 40
	r := start(t, subscriptions)
	r.publish(0, 10)
	r.publish(0, 500<<10) // twice a worker's share
	r.awaitPosts(subscriptions, 2)
	r.locked(func() {
		if r.mostOpen > 16 {
			t.Errorf("the node had %d connections at once, and may have 16", r.mostOpen)
		}
	})
}

func TestIdleSubscriptionsWake(t *testing.T) {
	r := start(t, 2)
	r.awaitIdle(2)
	r.publish(0, 10)
	r.awaitPosts(2, 1)

	r.awaitIdle(2)
	must(r.Seek(t.Context(), &tapedeckv1.SeekRequest{Subscription: "t/s0",
		Target: &tapedeckv1.SeekRequest_Earliest{Earliest: &emptypb.Empty{}}}))
	r.awaitPosts(1, 2)

	// The subscription s1 has been idle since before the seek.
	must(r.UpdateTopic(t.Context(), &tapedeckv1.UpdateTopicRequest{Topic: "t", Partitions: new(uint32(2))}))
	r.publish(1, 10)
	r.awaitPosts(2, 2)
}
