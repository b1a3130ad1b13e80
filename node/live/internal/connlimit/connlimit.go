// Package connlimit limits the connections of an HTTP server that serves clients and peers
// on one listener.
//
// The server cannot tell who is calling until it has read a request. A connection therefore
// starts in a reserve and takes a client slot with its first client request. If no slot is free,
// it replaces the client that has been idle longest, or else a connection of an owner that has more
// than half of the slots, or the request is refused. Peers and probes stay in the reserve, so clients
// cannot lock them out.
//
// The caller must:
//  1. serve the listener returned by Listen, with ConnContext and ConnState as the server's hooks;
//  2. surround each request with Begin and End, and close the connection after a refusal;
//  3. close a hijacked connection before it calls End.
package connlimit

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Grace is how long a connection may be idle, or without a slot, before another may replace it.
const Grace = time.Second

// Kind classifies a request.
type Kind int

// The kinds of requests.
const (
	Client Kind = iota // needs a client slot
	Peer               // protects its connection while it lasts
	Probe              // a health check or a metrics scrape
)

// Stats are the counts of a Limiter.
type Stats struct {
	Open, Clients    int
	Refused, Evicted uint64
}

// Limiter tracks the connections of one server.
type Limiter struct {
	maxClients, maxOpen int
	start               time.Time
	released            chan struct{} // signals Accept that a connection has ended

	mu    sync.Mutex
	conns map[net.Conn]*Conn
	owned map[string]int // see Claim
	stats Stats
}

// New returns a limiter for the given number of client connections and of further connections.
func New(clients, reserve int) *Limiter {
	return &Limiter{
		maxClients: clients, maxOpen: clients + reserve, start: time.Now(),
		released: make(chan struct{}, 1), conns: map[net.Conn]*Conn{}, owned: map[string]int{},
	}
}

// Stats returns the current counts.
func (l *Limiter) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stats.Open = len(l.conns)
	return l.stats
}

// Conn is the state of one connection.
type Conn struct {
	limiter  *Limiter
	conn     net.Conn
	lastUsed atomic.Int64 // nanoseconds since limiter.start
	paused   atomic.Bool

	// Guarded by limiter.mu.
	requests, peerRequests int // admitted and in progress
	client, hijacked       bool
	owner                  string
}

type connKey struct{}

// ConnContext is the hook for http.Server.ConnContext.
func (l *Limiter) ConnContext(ctx context.Context, conn net.Conn) context.Context {
	c := &Conn{limiter: l, conn: conn}
	c.touch()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[conn] = c
	return context.WithValue(ctx, connKey{}, c)
}

// ConnState is the hook for http.Server.ConnState.
func (l *Limiter) ConnState(conn net.Conn, state http.ConnState) {
	if state != http.StateClosed && state != http.StateHijacked {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch c := l.conns[conn]; {
	case c == nil:
	case state == http.StateHijacked:
		c.hijacked = true
	default:
		l.remove(c)
	}
}

// FromContext returns the connection of a request's context, or nil if it has none.
func FromContext(ctx context.Context) *Conn {
	c, _ := ctx.Value(connKey{}).(*Conn)
	return c
}

// Begin starts a request and reports whether to serve it. If so, the caller must call End.
func (c *Conn) Begin(kind Kind) bool {
	l := c.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns[c.conn] == nil {
		return false // evicted while the request was being parsed
	}
	switch {
	case kind == Peer:
		c.peerRequests++
	case kind == Probe, c.client:
	case c.peerRequests > 0: // a proxy multiplexes clients onto a peer's connection
	case l.stats.Clients < l.maxClients || l.evict(true) || l.evictForFairness(c):
		c.client = true
		l.stats.Clients++
	default:
		l.stats.Refused++
		return false
	}
	c.requests++
	return true
}

// End finishes a request.
func (c *Conn) End(kind Kind) {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.requests--
	if kind == Peer {
		c.peerRequests--
	}
	if c.hijacked {
		c.limiter.remove(c)
	}
	if c.client { // frequent probes must not keep their place in the reserve
		c.touch()
	}
}

// SetIdle marks a hijacked connection as between calls, or as in a call.
func (c *Conn) SetIdle(idle bool) {
	if idle {
		c.touch()
	}
	c.paused.Store(idle)
}

func (c *Conn) touch() { c.lastUsed.Store(int64(time.Since(c.limiter.start))) }

// evictable reports whether closing c would interrupt no call of a client or peer.
func (c *Conn) evictable() bool {
	if c.client {
		return c.requests == 0 || c.paused.Load()
	}
	return c.peerRequests == 0
}

// evict closes the longest unused connection among the clients or in the reserve. The caller holds mu.
func (l *Limiter) evict(client bool) bool {
	return l.evictAmong(func(c *Conn) bool { return c.client == client })
}

func (l *Limiter) evictAmong(eligible func(*Conn) bool) bool {
	var victim *Conn
	oldest := int64(time.Since(l.start) - Grace)
	for _, c := range l.conns {
		if eligible(c) && c.evictable() && c.lastUsed.Load() <= oldest {
			victim, oldest = c, c.lastUsed.Load()
		}
	}
	if victim == nil {
		return false
	}
	l.close(victim)
	return true
}

func (l *Limiter) close(victim *Conn) {
	_ = victim.conn.Close()
	l.remove(victim)
	l.stats.Evicted++
}

// remove forgets a closed connection. The caller holds mu.
func (l *Limiter) remove(c *Conn) {
	delete(l.conns, c.conn)
	c.disown()
	if c.client {
		c.client = false
		l.stats.Clients--
	}
	select {
	case l.released <- struct{}{}:
	default:
	}
}

// Listen wraps inner so that connections beyond the limit wait in the kernel's backlog.
func (l *Limiter) Listen(inner net.Listener) net.Listener {
	closed := make(chan struct{})
	return &listener{inner, l, closed, sync.OnceFunc(func() { close(closed) })}
}

type listener struct {
	net.Listener
	limiter    *Limiter
	closed     chan struct{}
	markClosed func()
}

// Accept implements net.Listener.
func (s *listener) Accept() (net.Conn, error) {
	for !s.limiter.makeRoom() {
		select {
		case <-s.limiter.released:
		case <-time.After(Grace / 10):
		case <-s.closed:
			return nil, net.ErrClosed
		}
	}
	return s.Listener.Accept()
}

func (l *Limiter) makeRoom() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns) < l.maxOpen || l.evict(false)
}

// Close implements net.Listener.
func (s *listener) Close() error {
	s.markClosed()
	return s.Listener.Close()
}
