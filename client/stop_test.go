package client_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func TestALoopAcksNoMessageThatItsBodyGaveUp(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 2)
		// first cancels a loop at its first message, and returns that one's offset.
		first := func(watchesContext bool) (offset uint64) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for m, err := range subscriber(t, c).Messages(ctx) {
				if err != nil {
					t.Fatal(err)
				}
				offset = m.Offset
				cancel()
				if watchesContext {
					<-m.Context().Done()
				}
			}
			return offset
		}
		if got := [3]uint64{first(true), first(false), first(true)}; got != [3]uint64{0, 0, 1} {
			t.Errorf("the loops start at the offsets %v", got)
		}
	})
}

// faultyConn cannot send while isDown is set.
type faultyConn struct {
	net.Conn
	isDown *atomic.Bool
}

func (c faultyConn) Write(p []byte) (int, error) {
	if c.isDown.Load() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

func withFaultyConns(cfg client.Config, isDown *atomic.Bool) client.Config {
	dial := cfg.Dial
	cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return faultyConn{Conn: conn, isDown: isDown}, err
	}
	return cfg
}

func TestALoopRepeatsAMessageWhoseLeaseWasLost(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		settings := &tapedeckv1.CreateSubscriptionRequest{AckDeadline: durationpb.New(3 * time.Second)}
		backlog(t, cluster.Client(), settings, 1, 1, 1)
		var isDown atomic.Bool
		c := unreachableClient(t, cluster, &isDown)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		calls := 0
		for m, err := range subscriber(t, c).Messages(ctx) {
			calls++
			if err != nil || calls == 2 {
				break
			}
			isDown.Store(true)
			<-m.Context().Done()
			isDown.Store(false)
		}
		if calls != 2 {
			t.Errorf("%d calls; want 2", calls)
		}
	})
}

func TestNothingStartsAfterTheClientsShutdown(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 1)
		s := subscriber(t, c)
		if err := c.Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		runErr := s.Run(t.Context(), func(context.Context, *client.Message) error { return errors.New("handled") })
		_, producerErr := c.NewProducer(t.Context(), "jobs")
		if !errors.Is(runErr, client.ErrClosed) || !errors.Is(producerErr, client.ErrClosed) {
			t.Errorf("Run: %v; NewProducer: %v", runErr, producerErr)
		}
	})
}

func TestMaxExtensionAppliesAfterAnAckAndIsReported(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 1, 1, 2)
		var reports atomic.Int64
		s := subscriber(t, c, client.WithMaxExtension(time.Second), client.WithTrouble(func(err error) {
			if errors.Is(err, client.ErrMaxExtension) {
				reports.Add(1)
			}
		}))
		defer runInBackground(t, s, func(ctx context.Context, m *client.Message) error {
			m.Ack()
			<-ctx.Done()
			return nil
		})()
		waitUntil(t, 5*time.Second, "both calls reach the limit", func() bool { return reports.Load() == 2 })
	})
}

func TestAHungLostCallbackBlocksNoPartition(t *testing.T) {
	simulate(t, func(t *testing.T, c *client.Client) {
		backlog(t, c, &tapedeckv1.CreateSubscriptionRequest{}, 2, 1, 0)
		var gained atomic.Int64
		release := make(chan struct{})
		defer close(release)
		callbacks := client.WithPartitionCallbacks(
			func(partitions []uint32) { gained.Add(int64(len(partitions))) },
			func([]uint32) { <-release })
		succeed := func(context.Context, *client.Message) error { return nil }
		defer runInBackground(t, subscriber(t, c, callbacks), succeed)()
		time.Sleep(5 * time.Second) // without messages, a member learns of its partitions by heartbeat
		stopSecond := runInBackground(t, subscriber(t, c), succeed)
		time.Sleep(10 * time.Second)
		stopSecond()
		waitUntil(t, 20*time.Second, "the partition is gained again", func() bool { return gained.Load() == 3 })
	})
}
