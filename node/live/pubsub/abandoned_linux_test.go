package pubsub

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/node/live"
)

// frozenNode is a node whose connections deliver nothing while its mutex is held. The kernel still takes their data.
type frozenNode struct {
	sync.Mutex
	net.Listener
	address string
	calls   atomic.Int32 // that the node has begun
}

func (n *frozenNode) Accept() (net.Conn, error) {
	socket, err := n.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return frozenConn{socket.(*net.TCPConn), n}, nil
}

type frozenConn struct {
	*net.TCPConn
	node *frozenNode
}

func (c frozenConn) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	c.node.Lock()
	defer c.node.Unlock()
	return n, err
}

func startFrozenNode(t *testing.T) *frozenNode {
	n := &frozenNode{}
	cluster, _ := startCluster(t, 1, func(cfg *live.Config) {
		n.Listener = cfg.Listener
		cfg.Listener = n
		cfg.InterceptContext = func(_ context.Context, _ call.Client, handle func() (call.ClientResult, *model.Error),
		) (call.ClientResult, *model.Error) {
			n.calls.Add(1)
			return handle()
		}
	})
	n.address = cluster.Addresses()[0]
	return n
}

// abandon sends a request to the frozen node and closes its side of the connection. It returns once the node has
// thawed and closed the other side.
func (n *frozenNode) abandon(t *testing.T, socket net.Conn, send func() error) {
	t.Helper()
	n.Lock()
	sendErr := send()
	closeErr := socket.(*net.TCPConn).CloseWrite()
	n.Unlock()
	if sendErr != nil || closeErr != nil {
		t.Fatal(sendErr, closeErr)
	}
	_, _ = io.Copy(io.Discard, socket)
	_ = socket.Close()
}

func TestAbandonedRequestsDoNotStart(t *testing.T) {
	n := startFrozenNode(t)
	const subscription, native = "/v1/projects/shop/subscriptions/mail", "/tapedeck.v1.PubSubService/"
	for route, body := range map[string]string{
		"POST /v1/projects/shop/topics/orders:publish": `{"messages":[{"data":"MQ=="}]}`,
		"POST " + subscription + ":pull":               `{"maxMessages":1}`,
		"POST " + subscription + ":seek":               `{"time":"2020-01-01T00:00:00Z"}`,
		"POST " + subscription + ":acknowledge":        `{"ackIds":["x"]}`,
		"POST " + subscription + ":modifyAckDeadline":  `{"ackIds":["x"]}`,
		"DELETE " + subscription:                       "",
		"POST /v1/topics/shop.orders/publish":          `{"messages":[{"payload":"MQ=="}]}`,
		"POST " + native + "Publish":                   `{"topic":"shop.orders","messages":[{"payload":"MQ=="}]}`,
		"POST " + native + "Pull":                      `{"subscription":"shop.orders/mail"}`,
		"POST " + native + "Seek":                      `{"subscription":"shop.orders/mail","earliest":{}}`,
	} {
		socket, err := net.Dial("tcp", n.address)
		if err != nil {
			t.Fatal(err)
		}
		n.abandon(t, socket, func() error {
			_, err := fmt.Fprintf(socket, "%s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\n"+
				"Content-Length: %d\r\n\r\n%s", route, n.address, len(body), body)
			return err
		})
		if calls := n.calls.Swap(0); calls > 0 {
			t.Errorf("%s made %d calls", route, calls)
		}
		status, text := newRESTClient(t, n.address).do(route, body)
		if n.calls.Swap(0) == 0 {
			t.Errorf("%s makes no call for a client that waits either: %d %s", route, status, text)
		}
	}
}

func TestAnAbandonedRequestOfTheGoClientDoesNotStart(t *testing.T) {
	n := startFrozenNode(t)
	var socket net.Conn
	transport := &callnet.Transport{Address: n.address, MaxBytes: 1 << 20,
		Dial: func(ctx context.Context, network, address string) (_ net.Conn, err error) {
			socket, err = new(net.Dialer).DialContext(ctx, network, address)
			return socket, err
		}}
	stream, err := transport.NewClientStream(t.Context(),
		connect.Spec{Procedure: tapedeckv1connect.PubSubServicePublishProcedure, StreamType: connect.StreamTypeUnary})
	if err != nil {
		t.Fatal(err)
	}
	n.abandon(t, socket, func() error {
		return stream.Send(&tapedeckv1.PublishRequest{Topic: "orders", Messages: []*tapedeckv1.Message{{}}})
	})
	if calls := n.calls.Load(); calls > 0 {
		t.Errorf("the node made %d calls", calls)
	}
}
