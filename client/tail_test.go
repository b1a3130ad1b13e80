package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func openTail(t *testing.T, c *client.Client, r *tapedeckv1.TailRequest) *client.Tail {
	t.Helper()
	r.Topic = "orders"
	tail, err := c.Tail(within(t, time.Minute), r)
	if err != nil {
		t.Fatal(err)
	}
	return tail
}

func resumed(tail *client.Tail) *tapedeckv1.TailRequest {
	return &tapedeckv1.TailRequest{Start: &tapedeckv1.TailRequest_Cursor{Cursor: tail.Cursor()}}
}

// readFor returns the attribute n of the messages that arrive within a time, sorted.
func readFor(t *testing.T, tail *client.Tail, d time.Duration) (numbers []string) {
	t.Helper()
	for m, err := range tail.Messages(within(t, d)) {
		if err != nil {
			t.Fatal(err)
		}
		numbers = append(numbers, m.Attributes["n"])
	}
	slices.Sort(numbers)
	return numbers
}

func TestTailSeesEachMessageOnceThroughFaults(t *testing.T) {
	apptest.Run(t, apptest.Options{Seeds: 3}, func(t *testing.T, cluster *apptest.Cluster) {
		c := clientWith(t, cluster.ClientConfig())
		createTopic(t, c, "orders", 2)
		tail := openTail(t, c, &tapedeckv1.TailRequest{MaxMessages: 7})
		publishMany(t, c, "orders", 50) // before the first message has arrived
		fault := []func(string){cluster.Crash, cluster.Isolate, cluster.Stop}[cluster.Seed()%3]
		next, count := map[uint32]uint64{}, 0
		for m, err := range tail.Messages(within(t, 5*time.Minute)) {
			if err != nil || m.Offset != next[m.Partition] {
				t.Fatalf("got %+v, %v after %v", m, err, next)
			}
			next[m.Partition]++
			count++
			switch count {
			case 20:
				fault("n1") // the stream's node
				publishMany(t, c, "orders", 50)
			case 70:
				cluster.Heal()
				grow := &tapedeckv1.UpdateTopicRequest{Topic: "orders", Partitions: new(uint32(5))}
				if _, err := c.UpdateTopic(within(t, time.Minute), grow); err != nil {
					t.Fatal(err)
				}
				publishMany(t, c, "orders", 50)
			}
			if count == 150 {
				break
			}
		}
		if extra := readFor(t, tail, 3*time.Second); count != 150 || len(next) <= 2 || extra != nil {
			t.Errorf("read %d messages up to %v, and then %v", count, next, extra)
		}
	})
}

func TestTailStartsFiltersAndEnds(t *testing.T) {
	apptest.Run(t, apptest.Options{Seeds: 1}, func(t *testing.T, cluster *apptest.Cluster) {
		c := clientWith(t, cluster.ClientConfig())
		createTopic(t, c, "orders", 2)
		expect := func(tail *client.Tail, want ...string) {
			t.Helper()
			if got := readFor(t, tail, 2*time.Second); !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
		earliest := &tapedeckv1.TailRequest_Earliest{}
		publishMany(t, c, "orders", 30)
		expect(openTail(t, c, &tapedeckv1.TailRequest{Start: earliest, Filter: `attributes.n.endsWith("7")`, MaxBytes: 300}),
			"17", "27", "7")
		nothing := openTail(t, c, &tapedeckv1.TailRequest{Start: earliest, Filter: "false"})
		expect(nothing)
		between := timestamppb.Now()
		expect(openTail(t, c, resumed(nothing))) // its cursor has passed what the filter excluded

		publishMany(t, c, "orders", 2)
		expect(openTail(t, c, &tapedeckv1.TailRequest{Start: &tapedeckv1.TailRequest_Time{Time: between}}), "0", "1")
		tail := openTail(t, c, resumed(nothing))
		expect(tail, "0", "1")

		foreign := resumed(tail)
		foreign.Topic = "orders"
		if got := fmt.Sprintf("%016x", foreign.GetCursor().GetClusterId()); got != c.ClusterID() {
			t.Errorf("the cursor names cluster %s, want %s", got, c.ClusterID())
		}
		foreign.GetCursor().ClusterId++
		_, err := c.Tail(t.Context(), foreign)
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != connect.CodeNotFound {
			t.Errorf("with another cluster's cursor: %v", err)
		}

		if _, err := c.DeleteTopic(t.Context(), &tapedeckv1.DeleteTopicRequest{Topic: "orders"}); err != nil {
			t.Fatal(err)
		}
		createTopic(t, c, "orders", 2)
		publishMany(t, c, "orders", 100)
		var last error
		for _, err := range tail.Messages(within(t, time.Minute)) {
			last = err
		}
		if e, ok := errors.AsType[*client.Error](last); !ok || e.Code != connect.CodeNotFound {
			t.Errorf("after the topic was created again: %v", last)
		}
	})
}

func TestTailReportsWhatRetentionRemoved(t *testing.T) {
	apptest.Run(t, apptest.Options{Seeds: 1}, func(t *testing.T, cluster *apptest.Cluster) {
		c, ctx := clientWith(t, cluster.ClientConfig()), within(t, time.Hour)
		create := &tapedeckv1.CreateTopicRequest{Name: "orders", Partitions: 1, RetentionTime: durationpb.New(time.Second)}
		if _, err := c.CreateTopic(ctx, create); err != nil {
			t.Fatal(err)
		}
		tail := openTail(t, c, &tapedeckv1.TailRequest{})
		publishMany(t, c, "orders", 5)
		for ticks, start := time.Tick(5*time.Second), uint64(0); start < 5; <-ticks {
			topic, err := c.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: "orders"})
			if err != nil {
				t.Fatal(err)
			}
			start = topic.GetPartitions()[0].GetLogStart()
		}
		var skipped []uint64
		tail.OnSkipped = func(_ uint32, from, to uint64) { skipped = append(skipped, from, to) }
		for range 2 { // the second loop must not report it again
			if got := readFor(t, tail, 2*time.Second); got != nil || !slices.Equal(skipped, []uint64{0, 5}) {
				t.Errorf("got the messages %v and the skips %v", got, skipped)
			}
		}
	})
}

// slowConn receives 4 KiB per second.
type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 4<<10)])
	time.Sleep(time.Duration(n) * time.Second / (4 << 10)) // in simulated time
	return n, err
}

func TestTailWaitsForAResponseOnASlowLink(t *testing.T) {
	apptest.Run(t, apptest.Options{Seeds: 1}, func(t *testing.T, cluster *apptest.Cluster) {
		fast, ctx := clientWith(t, cluster.ClientConfig()), within(t, 2*time.Minute)
		createTopic(t, fast, "orders", 1)
		cfg := cluster.ClientConfig()
		dial := cfg.Dial
		cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return slowConn{conn}, nil
		}
		tail := openTail(t, clientWith(t, cfg), &tapedeckv1.TailRequest{})
		tail.OnTrouble = func(err error) { t.Errorf("retried: %v", err) }
		producer, err := fast.NewProducer(ctx, "orders")
		if err != nil {
			t.Fatal(err)
		}
		large := &client.Message{Payload: make([]byte, 600<<10), Attributes: map[string]string{"n": "0"}} // takes 150 s
		if _, err := producer.Publish(ctx, large); err != nil {
			t.Fatal(err)
		}
		if err := producer.Close(ctx); err != nil {
			t.Fatal(err)
		}
		if got := readFor(t, tail, 160*time.Second); !slices.Equal(got, []string{"0"}) {
			t.Errorf("got %v", got)
		}
	})
}
