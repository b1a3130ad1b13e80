package client

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/memnet"
)

// virtualNetwork connects clients and fake nodes in memory.
type virtualNetwork struct {
	t       *testing.T
	process *memnet.Process
	ports   atomic.Int32
}

// inVirtualTime runs a test of timeouts. Its clock advances only when all goroutines wait, so a busy machine cannot
// make a healthy node look hung.
func inVirtualTime(t *testing.T, test func(*testing.T, *virtualNetwork)) {
	synctest.Test(t, func(t *testing.T) {
		process := memnet.New(func() time.Duration { return 0 }).Process("127.0.0.1")
		t.Cleanup(process.Kill)
		test(t, &virtualNetwork{t: t, process: process})
	})
}

func (n *virtualNetwork) listen() (net.Listener, string) {
	listener := n.process.Listen(fmt.Sprint(n.ports.Add(1)))
	n.t.Cleanup(func() { _ = listener.Close() })
	return listener, listener.Addr().String()
}

func (n *virtualNetwork) newClient(addresses ...string) *Client {
	c, err := New(Config{Addresses: addresses, Dial: n.process.Dial})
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
		out, err := n.process.Dial(n.t.Context(), "tcp", target)
		if err != nil {
			return
		}
		go forward(in, out)
		forward(out, in)
	})
	return address, func() { frozen.Store(true) }
}
