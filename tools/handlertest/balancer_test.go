//go:build integration

package handlertest

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"
)

// balancer gives each connection to any node that accepts it. Google's libraries take only one address.
type balancer struct {
	net.Listener
	nodes []string
	// bytesPerSecond limits each connection toward the client; 0: no limit.
	bytesPerSecond int

	mu          sync.Mutex
	connections map[net.Conn]bool
}

func startBalancer(t *testing.T, nodes []string, bytesPerSecond int) *balancer {
	listener := must(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))(t)
	b := &balancer{Listener: listener, nodes: nodes, bytesPerSecond: bytesPerSecond, connections: map[net.Conn]bool{}}
	t.Cleanup(func() {
		_ = b.Close()
		b.disconnect()
	})
	go func() {
		for {
			client, err := b.Accept()
			if err != nil {
				return
			}
			go b.forward(t.Context(), client)
		}
	}()
	return b
}

func (b *balancer) forward(ctx context.Context, client net.Conn) {
	defer func() { _ = client.Close() }()
	for _, i := range rand.Perm(len(b.nodes)) {
		node, err := new(net.Dialer).DialContext(ctx, "tcp", b.nodes[i])
		if err != nil {
			continue
		}
		b.mu.Lock()
		b.connections[client] = true
		b.mu.Unlock()
		go func() {
			_, _ = io.Copy(node, client)
			_ = node.Close()
		}()
		_, _ = io.Copy(slowWriter{client, b.bytesPerSecond}, node)
		return
	}
}

type slowWriter struct {
	io.Writer
	bytesPerSecond int
}

func (w slowWriter) Write(data []byte) (int, error) {
	if w.bytesPerSecond > 0 {
		time.Sleep(time.Duration(len(data)) * time.Second / time.Duration(w.bytesPerSecond))
	}
	return w.Writer.Write(data)
}

// disconnect closes all connections. What is on its way is lost.
func (b *balancer) disconnect() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for client := range b.connections {
		_ = client.Close()
	}
	clear(b.connections)
}
