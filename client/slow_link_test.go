package client_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// link is the way from the nodes to one client. Its connections share the bandwidth.
type link struct {
	roundTrip time.Duration

	mu     sync.Mutex
	mbit   float64
	freeAt time.Time
}

func (l *link) setMbit(mbit float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mbit = mbit
}

func (l *link) client(t *testing.T, cluster *apptest.Cluster) *client.Client {
	cfg := cluster.ClientConfig()
	dial := cfg.Dial
	cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return linkConn{conn, l}, err
	}
	return clientWith(t, cfg)
}

type linkConn struct {
	net.Conn
	link *link
}

func (c linkConn) Write(b []byte) (int, error) {
	time.Sleep(c.link.roundTrip)
	return c.Conn.Write(b)
}

func (c linkConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 16<<10)])
	l := c.link
	l.mu.Lock()
	wait := max(time.Until(l.freeAt), 0) + time.Duration(float64(8*n)/l.mbit*float64(time.Microsecond))
	l.freeAt = time.Now().Add(wait)
	l.mu.Unlock()
	time.Sleep(wait)
	return n, err
}

// createBacklog creates orders/ordered and orders/shared with messages of 8 KB.
func createBacklog(t *testing.T, cluster *apptest.Cluster, count int) {
	cluster.CreateTopic("orders", 2, "ordered")
	c := cluster.Client()
	shared := &tapedeckv1.CreateSubscriptionRequest{Topic: "orders", Name: "shared", Mode: tapedeckv1.Mode_MODE_SHARED}
	if _, err := c.CreateSubscription(t.Context(), shared); err != nil {
		t.Fatal(err)
	}
	messages := make([]*client.Message, count)
	for i := range messages {
		messages[i] = &client.Message{Payload: make([]byte, 8000)}
	}
	if _, err := openProducer(t, c).PublishBatch(t.Context(), messages); err != nil {
		t.Fatal(err)
	}
}

func TestABacklogCrossesAnyLinkOnce(t *testing.T) {
	const count = 1200 // 38.4 s at 2 Mbit/s
	for name, x := range map[string]struct {
		subscription    string
		roundTrip       time.Duration
		mbit, laterMbit float64 // before and after the first message
		first, all      time.Duration
	}{
		"slow":         {"ordered", 0, 2, 2, 2 * time.Second, 41 * time.Second},
		"slow, shared": {"shared", 0, 2, 2, 2 * time.Second, 41 * time.Second},
		"slows down":   {"ordered", 0, 1000, 2, 100 * time.Millisecond, 52 * time.Second},
		"long delay":   {"ordered", 300 * time.Millisecond, 100, 100, 2500 * time.Millisecond, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			apptest.Run(t, apptest.Options{Nodes: 1}, func(t *testing.T, cluster *apptest.Cluster) {
				createBacklog(t, cluster, count)
				l := &link{roundTrip: x.roundTrip, mbit: x.mbit}
				s, err := l.client(t, cluster).Subscribe(t.Context(), "orders/"+x.subscription)
				if err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				var first, all time.Duration
				calls, seen := 0, map[[2]uint64]bool{}
				ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
				defer stop()
				err = s.Run(ctx, func(_ context.Context, m *client.Message) error {
					calls++
					if calls == 1 {
						first = time.Since(began)
					}
					if calls == 20 {
						l.setMbit(x.laterMbit)
					}
					seen[[2]uint64{uint64(m.Partition), m.Offset}] = true
					if len(seen) == count && all == 0 {
						all = time.Since(began)
						time.AfterFunc(time.Second, stop)
					}
					return nil
				})
				if err != nil || len(seen) != count || calls != count || first > x.first || all > x.all {
					t.Errorf("%d calls for %d messages, the first after %v and all after %v: %v", calls, len(seen), first, all, err)
				}
			})
		})
	}
}

func TestATailStartsSoonOnASlowLink(t *testing.T) {
	apptest.Run(t, apptest.Options{Nodes: 1}, func(t *testing.T, cluster *apptest.Cluster) {
		createBacklog(t, cluster, 400)
		tail := openTail(t, (&link{mbit: 2}).client(t, cluster), &tapedeckv1.TailRequest{Start: fromOffset0.GetStart()})
		began, count := time.Now(), 0
		for _, err := range tail.Messages(within(t, 15*time.Second)) {
			count++
			if err != nil || (count == 1 && time.Since(began) > time.Second) {
				t.Fatalf("message %d after %v: %v", count, time.Since(began), err)
			}
		}
		if count != 400 {
			t.Errorf("got %d messages", count)
		}
	})
}
