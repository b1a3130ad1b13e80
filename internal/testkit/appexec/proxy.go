package appexec

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	nodeCount = 3
	// dialTimeout allows a single attempt. If a dial outlasted a partition, it would deliver requests
	// that a real client could never have sent.
	dialTimeout = 900 * time.Millisecond
	// acceptPause follows a failed accept, such as for a lack of file descriptors.
	acceptPause = 100 * time.Millisecond
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// proxy forwards connections from loopback ports into the cluster's network.
type proxy struct {
	native, kafka []string // addresses, by node
	listeners     []*net.TCPListener
	connections   atomic.Int64
	running       sync.WaitGroup

	mu       sync.Mutex
	services map[int]dialFunc // by process group
}

func listenLoopback() (*net.TCPListener, error) {
	return net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
}

func newProxy() (*proxy, error) {
	p := &proxy{services: map[int]dialFunc{}}
	for range nodeCount {
		for _, addresses := range []*[]string{&p.native, &p.kafka} {
			listener, err := listenLoopback()
			if err != nil {
				p.close()
				return nil, err
			}
			p.listeners = append(p.listeners, listener)
			*addresses = append(*addresses, listener.Addr().String())
		}
	}
	return p, nil
}

// close waits for the connections, so the context of serve must have ended.
func (p *proxy) close() {
	for _, listener := range p.listeners {
		_ = listener.Close()
	}
	p.running.Wait()
}

// register sends the connections of a process group through dial.
func (p *proxy) register(group int, dial dialFunc) (unregister func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.services[group] = dial
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.services, group)
	}
}

// serve starts to accept connections. Those that no service has opened go through dialAsTest.
func (p *proxy) serve(ctx context.Context, dialAsTest dialFunc) {
	for _, listener := range p.listeners {
		p.running.Go(func() { p.accept(ctx, listener, dialAsTest) })
	}
}

func (p *proxy) accept(ctx context.Context, listener *net.TCPListener, dialAsTest dialFunc) {
	for {
		socket, err := listener.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(acceptPause)
			continue
		}
		p.connections.Add(1)
		p.running.Go(func() { forward(ctx, socket, p.dialerOf(socket, dialAsTest)) })
	}
}

func (p *proxy) dialerOf(socket *net.TCPConn, dialAsTest dialFunc) dialFunc {
	p.mu.Lock()
	services := maps.Clone(p.services)
	p.mu.Unlock()
	if len(services) == 0 {
		return dialAsTest
	}
	group := peerProcessGroup(socket, slices.Collect(maps.Keys(services)))
	if dial := services[group]; dial != nil {
		return dial
	}
	return dialAsTest
}

// forward copies a connection in both directions. The client sees any failure as a reset, even that of the dial.
func forward(ctx context.Context, socket *net.TCPConn, dial dialFunc) {
	reset := func() {
		_ = socket.SetLinger(0)
		_ = socket.Close()
	}
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	node, err := dial(dialing, "tcp", socket.LocalAddr().String())
	if err != nil {
		reset()
		return
	}
	stop := context.AfterFunc(ctx, func() {
		reset()
		_ = node.Close()
	})
	defer stop()

	var requests sync.WaitGroup
	requests.Go(func() {
		_, _ = io.Copy(node, socket)
		_ = node.Close()
	})
	if _, err := io.Copy(socket, node); err != nil {
		reset()
	}
	_ = socket.Close()
	_ = node.Close()
	requests.Wait()
}
