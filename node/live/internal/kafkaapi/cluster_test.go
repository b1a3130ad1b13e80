package kafkaapi_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// cluster has a topic t with three partitions. It embeds a Kafka connection to n1.
type cluster struct {
	*livetest.Cluster
	conn
	native    *client.Client
	addresses map[model.NodeID]string
	dialer    tlsnet.DialFunc
}

func start(t *testing.T, nodes int, adjust ...func(*live.Config)) *cluster {
	return startWith(t, nodes, false, adjust...)
}

func startWith(t *testing.T, nodes int, encrypted bool, adjust ...func(*live.Config)) *cluster {
	t.Parallel()
	c := &cluster{addresses: map[model.NodeID]string{}, dialer: new(net.Dialer).DialContext}
	c.Cluster = livetest.StartWith(t, nodes, livetest.Options{TLS: encrypted, Configure: func(cfg *live.Config) {
		cfg.Kafka.Listener = must(net.Listen("tcp", "127.0.0.1:0"))
		c.addresses[cfg.ID] = cfg.Kafka.Listener.Addr().String()
		for _, f := range adjust {
			f(cfg)
		}
	}})
	cfg := client.Config{Addresses: c.Addresses(), CallTimeout: time.Minute}
	if encrypted {
		cfg.TLSFiles = must(c.ClientTLS(""))
		c.dialer = must(tlsnet.DialClient(c.dialer, nil, cfg.TLSFiles))
	}
	c.native = must(client.New(cfg))
	t.Cleanup(c.native.Close)
	c.t = t
	c.conn = c.dial("n1")
	// A topic that is older than its leader's registration gets a second epoch, at some point during the test.
	eventually(t, "all brokers are listed", func() bool { return len(c.metadata().Brokers) == nodes })
	must(c.native.CreateTopic(t.Context(),
		&tapedeckv1.CreateTopicRequest{Name: "t", Partitions: 3, Replicas: uint32(nodes)}))
	eventually(t, "all partitions have leaders", func() bool {
		failed := false
		for _, p := range c.fetch(kafkatest.Fetch("t", 0, 0, 0)) {
			failed = failed || p.ErrorCode != 0
		}
		return !failed
	})
	return c
}

type conn struct {
	*kafkatest.Conn
	t *testing.T
}

func (c *cluster) dial(node model.NodeID) conn {
	socket := must(c.dialer(c.t.Context(), "tcp", c.addresses[node]))
	c.t.Cleanup(func() { _ = socket.Close() })
	return conn{&kafkatest.Conn{Conn: socket}, c.t}
}

func call[R kmsg.Response](c conn, req kmsg.Request) R { return must(c.Call(req)).(R) }

// produce checks the code and the offset of the response.
func (c conn) produce(req *kmsg.ProduceRequest, code kafka.Code, offset int64) {
	c.t.Helper()
	c.expectProduced(must(c.Send(req)), code, offset)
}

func (c conn) expectProduced(correlation int32, code kafka.Code, offset int64) {
	c.t.Helper()
	resp := &kmsg.ProduceResponse{Version: 8}
	if err := c.Receive(correlation, resp); err != nil {
		c.t.Fatal(err)
	}
	if p := resp.Topics[0].Partitions[0]; p.ErrorCode != int16(code) || p.BaseOffset != offset {
		c.t.Fatalf("got code %d (%v) and offset %d, want %d and %d", p.ErrorCode, text(p.ErrorMessage), p.BaseOffset,
			code, offset)
	}
}

func (c conn) fetch(req *kmsg.FetchRequest) []kmsg.FetchResponseTopicPartition {
	return call[*kmsg.FetchResponse](c, req).Topics[0].Partitions
}

// values formats the records of a fetch as offset=value.
func values(p kmsg.FetchResponseTopicPartition) string {
	var all []string
	for _, r := range must(kafkatest.Records(p.RecordBatches)) {
		all = append(all, fmt.Sprintf("%d=%.8s", r.Offset, r.Value))
	}
	return strings.Join(all, " ")
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for tick := time.Tick(20 * time.Millisecond); !done(); <-tick {
		if ctx.Err() != nil {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
