// Package memnet is an in-memory network for testing/synctest. Its connections behave
// like TCP: bytes arrive in order after a delay, buffers are bounded, and a partition
// holds data back without telling either side.
//
// One mutex guards the whole network. No goroutine waits while holding it, so the
// virtual clock can always advance.
package memnet

import (
	"cmp"
	"context"
	"net"
	"sync"
	"syscall"
	"time"
)

const (
	// synRetry is the interval at which a dial tries to cross a partition.
	synRetry = time.Second
	backlog  = 4096
)

// Network connects named hosts.
type Network struct {
	latency func() time.Duration

	mu        sync.Mutex
	listeners map[string]*listener // by address
	conns     map[*conn]bool       // all ends that are not closed
	isolated  map[string]bool
	cut       map[[2]string]bool // from, to
	frozen    map[string]int     // calls of Freeze that are not undone yet
	aliases   map[string]string  // other addresses of listeners
	delays    map[[2]string]time.Duration
	inUse     map[string]bool // hosts that have tried to connect, or have listened
}

// New returns a network. latency gives the one-way delay of each write; calls to it are serialized.
func New(latency func() time.Duration) *Network {
	return &Network{latency: latency, listeners: map[string]*listener{}, conns: map[*conn]bool{},
		isolated: map[string]bool{}, cut: map[[2]string]bool{}, frozen: map[string]int{},
		delays: map[[2]string]time.Duration{}, aliases: map[string]string{}, inUse: map[string]bool{}}
}

// Alias makes a dial of alias connect to address. All calls must precede the first dial.
func (n *Network) Alias(alias, address string) { n.aliases[alias] = address }

// change applies a change to the links and wakes all readers.
func (n *Network) change(apply func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	apply()
	for c := range n.conns {
		c.in.changed.Broadcast()
	}
}

// Isolate disconnects a host from all others, or reconnects it.
func (n *Network) Isolate(host string, isolated bool) {
	n.change(func() { n.isolated[host] = isolated })
}

// Cut blocks or unblocks one direction between two hosts.
func (n *Network) Cut(from, to string, cut bool) {
	n.change(func() { n.cut[[2]string{from, to}] = cut })
}

// Freeze holds back all data from and to a host, or undoes one such call. Unlike an isolated host, a frozen
// host still accepts connections, as the kernel does for a stopped process.
func (n *Network) Freeze(host string, frozen bool) {
	n.change(func() {
		if frozen {
			n.frozen[host]++
		} else {
			n.frozen[host]--
		}
	})
}

// Delay sets the extra latency of one direction between two hosts.
func (n *Network) Delay(from, to string, delay time.Duration) {
	n.change(func() { n.delays[[2]string{from, to}] = delay })
}

// Heal undoes all calls to Isolate and Cut.
func (n *Network) Heal() { n.change(func() { clear(n.isolated); clear(n.cut) }) }

func (n *Network) blocked(from, to string) bool {
	return n.isolated[from] || n.isolated[to] || n.cut[[2]string{from, to}]
}

// delivers reports whether data from one host reaches the process on another.
func (n *Network) delivers(from, to string) bool {
	return !n.blocked(from, to) && n.frozen[from] == 0 && n.frozen[to] == 0
}

// IsInUse reports whether a host has ever tried to connect, or has listened.
func (n *Network) IsInUse(host string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.inUse[host]
}

// Reset breaks all connections of a host. Data in flight is lost.
func (n *Network) Reset(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.owner.host == host {
			c.in.fail(syscall.ECONNRESET)
			c.out.fail(syscall.ECONNRESET)
		}
	}
}

// Process owns connections and listeners on a host.
type Process struct {
	network *Network
	host    string
	killed  bool
}

// Process starts a process on a host.
func (n *Network) Process(host string) *Process { return &Process{network: n, host: host} }

// Kill closes the process's connections. It can neither dial nor accept afterward.
func (p *Process) Kill() {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	p.killed = true
	for c := range p.network.conns {
		if c.owner == p {
			c.close()
		}
	}
}

// Revive lets a killed process dial again.
func (p *Process) Revive() {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	p.killed = false
}

// Dial connects to a host:port. Its signature is that of net.Dialer.DialContext.
func (p *Process) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	address = cmp.Or(p.network.aliases[address], address)
	host, _, err := net.SplitHostPort(address)
	// Even a refused dial takes time, or a retry loop would stop the virtual clock.
	for delay := time.Millisecond; err == nil; delay = synRetry {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-time.After(delay):
			var c *conn
			if c, err = p.connect(host, address); c != nil {
				return c, nil
			}
		}
	}
	return nil, &net.OpError{Op: "dial", Net: network, Addr: addr(address), Err: err}
}

// connect returns neither a connection nor an error if the attempt gets no response.
func (p *Process) connect(host, address string) (*conn, error) {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	n.inUse[p.host] = true
	l := n.listeners[address]
	switch {
	case p.killed:
		return nil, syscall.ENETDOWN
	case n.blocked(p.host, host) || n.blocked(host, p.host):
		return nil, nil
	case l == nil || l.owner.killed || len(l.pending) == backlog:
		return nil, syscall.ECONNREFUSED
	}
	up, down := newPipe(n), newPipe(n)
	source := addr(net.JoinHostPort(p.host, "0"))
	near := &conn{owner: p, peer: host, local: source, remote: l.address, in: down, out: up}
	far := &conn{owner: l.owner, peer: p.host, local: l.address, remote: source, in: up, out: down}
	n.conns[near], n.conns[far] = true, true
	l.pending <- far
	return near, nil
}

// Listen accepts connections at a port of the process's host. It replaces an earlier listener.
func (p *Process) Listen(port string) net.Listener {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	p.network.inUse[p.host] = true
	l := &listener{owner: p, address: addr(net.JoinHostPort(p.host, port)), pending: make(chan *conn, backlog)}
	p.network.listeners[string(l.address)] = l
	return l
}

type listener struct {
	owner   *Process
	address addr
	pending chan *conn
	closed  bool
}

func (l *listener) Addr() net.Addr { return l.address }

func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.pending; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	n := l.owner.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if l.closed {
		return net.ErrClosed
	}
	l.closed = true
	if n.listeners[string(l.address)] == l {
		delete(n.listeners, string(l.address))
	}
	close(l.pending)
	for c := range l.pending {
		c.close()
	}
	return nil
}

type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }
