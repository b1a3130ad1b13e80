package client

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// pipeListener accepts the ends of a net.Pipe. gRPC's bufconn does not suit an HTTP/1 server: a deadline that was
// cleared can still expire, which cancels the next request.
type pipeListener struct {
	conns  chan net.Conn
	closed <-chan struct{}
	cancel func()
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.cancel()
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// virtualNetwork connects clients and fake nodes in memory.
type virtualNetwork struct {
	t         *testing.T
	mu        sync.Mutex
	listeners map[string]*pipeListener
}

// inVirtualTime runs a test of timeouts. Its clock advances only when all goroutines wait, so a busy machine cannot
// make a healthy node look hung.
func inVirtualTime(t *testing.T, test func(*testing.T, *virtualNetwork)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, &virtualNetwork{t: t, listeners: map[string]*pipeListener{}})
	})
}

func (n *virtualNetwork) listen() (net.Listener, string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	ctx, cancel := context.WithCancel(n.t.Context())
	listener := &pipeListener{conns: make(chan net.Conn), closed: ctx.Done(), cancel: cancel}
	address := fmt.Sprintf("127.0.0.1:%d", len(n.listeners)+1)
	n.listeners[address] = listener
	return listener, address
}

func (n *virtualNetwork) dial(_ context.Context, _, address string) (net.Conn, error) {
	n.mu.Lock()
	listener := n.listeners[address]
	n.mu.Unlock()
	local, remote := net.Pipe()
	select {
	case listener.conns <- remote:
		return local, nil
	case <-listener.closed:
		return nil, net.ErrClosed
	}
}

func (n *virtualNetwork) newClient(addresses ...string) *Client {
	c, err := New(Config{Addresses: addresses, Dial: n.dial})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(c.Close)
	return c
}

func (n *virtualNetwork) startFake() *fakeNode {
	return n.serveFake(func(f *fakeNode) handlers { return f })
}

func (n *virtualNetwork) serveFake(with func(*fakeNode) handlers) *fakeNode {
	listener, address := n.listen()
	f := &fakeNode{address: address}
	server := &http.Server{Handler: fakeRoutes(with(f))}
	n.t.Cleanup(func() { _ = server.Close() })
	go func() { _ = server.Serve(listener) }()
	return f
}

// serve returns an address whose connections go to handle. They are closed when the test ends.
func (n *virtualNetwork) serve(handle func(net.Conn)) string {
	listener, address := n.listen()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(n.t.Context(), func() { _ = conn.Close() })
			go handle(conn)
		}
	}()
	return address
}

// hungNode returns an address that accepts requests and never responds.
func (n *virtualNetwork) hungNode() string {
	return n.serve(func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
}

// freezable returns the address of a proxy. After freeze, it keeps its connections and forwards nothing.
func (n *virtualNetwork) freezable(target string) (address string, freeze func()) {
	var frozen atomic.Bool
	forward := func(to, from net.Conn) {
		defer func() { _ = to.Close() }()
		buf := make([]byte, 4<<10)
		for {
			size, err := from.Read(buf)
			if err != nil {
				return
			}
			if !frozen.Load() {
				_, _ = to.Write(buf[:size])
			}
		}
	}
	address = n.serve(func(in net.Conn) {
		out, err := n.dial(n.t.Context(), "tcp", target)
		if err != nil {
			return
		}
		go forward(in, out)
		forward(out, in)
	})
	return address, func() { frozen.Store(true) }
}
