package kafkaapi_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	core "github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

// frozenListener hands out connections that deliver nothing while its mutex is held. The kernel still takes their data.
type frozenListener struct {
	net.Listener
	frozen *sync.Mutex
}

func (l frozenListener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return frozenConn{socket.(*net.TCPConn), l.frozen}, nil
}

type frozenConn struct {
	*net.TCPConn
	frozen *sync.Mutex
}

func (c frozenConn) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	c.frozen.Lock()
	defer c.frozen.Unlock()
	return n, err
}

func TestAbandonedRequestsHaveNoEffect(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		t.Run(fmt.Sprint("tls=", encrypted), func(t *testing.T) { testAbandonedRequests(t, encrypted) })
	}
}

func testAbandonedRequests(t *testing.T, encrypted bool) {
	var frozen sync.Mutex
	c := startWith(t, 1, encrypted, func(cfg *live.Config) {
		cfg.Kafka.Listener = frozenListener{cfg.Kafka.Listener, &frozen}
	})
	c.commitZero("g", "t", 1)
	unacknowledged := kafkatest.Produce("t", 0, kafkatest.Plain("acks=0"))
	unacknowledged.Acks = 0
	client := c.dial("n1")
	client.metadata()
	socket := client.Conn.Conn
	if encrypted {
		socket = socket.(interface{ NetConn() net.Conn }).NetConn()
	}

	frozen.Lock()
	for _, req := range []kmsg.Request{kafkatest.Produce("t", 0, kafkatest.Plain("late")),
		kafkatest.Commit("g", "t", 0, 5), unacknowledged} {
		must(client.Send(req))
	}
	equal(t, "close", socket.(*net.TCPConn).CloseWrite(), nil)
	frozen.Unlock()

	equal(t, "bytes of responses", len(must(io.ReadAll(client))), 0)
	equal(t, "log", values(c.fetch(kafkatest.Fetch("t", 0))[0]), "0=acks=0")
	equal(t, "offsets", c.offsets("g", 0), "0/0 ")
}

// librdkafka sends a Metadata request behind its batches, which the node does not read until those are answered.
func TestHangUpCancelsARequestWithAnotherBehindIt(t *testing.T) {
	waiting, canceled := make(chan struct{}), make(chan struct{})
	c := start(t, 1, func(cfg *live.Config) {
		cfg.InterceptContext = func(ctx context.Context, req core.Client, handle handler) (core.ClientResult, *model.Error) {
			if _, ok := req.(*core.PublishBatch); ok {
				close(waiting)
				<-ctx.Done()
				if errors.Is(ctx.Err(), context.Canceled) {
					close(canceled)
				}
			}
			return handle()
		}
	})
	client := c.dial("n1")
	produce := kafkatest.Produce("t", 0, kafkatest.Plain("late"))
	produce.TimeoutMillis = 30_000
	must(client.Send(produce))
	must(client.Send(&kmsg.MetadataRequest{}))
	<-waiting
	equal(t, "close", client.Close(), nil)
	select {
	case <-canceled:
	case <-time.After(20 * time.Second):
		t.Error("the batch still waits")
	}
}
