package admission

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"connectrpc.com/grpchealth"

	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
)

// Control holds a node's budgets and their current use.
type Control struct {
	Budgets   Budgets
	Conns     *connlimit.Limiter
	Requests  requestBudget // bytes of requests in progress
	Responses atomic.Int64  // bytes of large responses that are being written
	bodies    bodies
	gate      gate
}

// New returns a Control with nothing in use.
func New(b Budgets) *Control {
	c := &Control{Budgets: b, Conns: connlimit.New(b.ClientConns, b.reserveConns)}
	c.Requests.limit, c.bodies.taken = b.RequestBytes, &c.Requests
	return c
}

// LimitBodies gives the request bodies of h a deadline and charges them to the request budget.
func (c *Control) LimitBodies(h http.Handler) http.Handler { return c.bodies.limited(h) }

// RefuseBodies fails the reads of all bodies that are incomplete, now and in the future.
func (c *Control) RefuseBodies() { c.bodies.refuse() }

// Counted serves h with LimitBodies and write deadlines, and counts its requests for Idle.
func (c *Control) Counted(h http.Handler) http.Handler {
	h = c.LimitBodies(h)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.gate.enter()
		defer c.gate.leave()
		h.ServeHTTP(patient{w}, r)
	})
}

// Enter counts a request that does not arrive over HTTP, until leave is called.
func (c *Control) Enter() (leave func()) {
	c.gate.enter()
	return c.gate.leave
}

// Idle returns a channel that is closed as soon as no counted request is in progress.
func (c *Control) Idle() <-chan struct{} { return c.gate.wait() }

// InProgress returns the number of counted requests.
func (c *Control) InProgress() int { return c.gate.inside() }

// AccountFrames sets the hooks of h, which serves the upgraded connection of r. They charge its
// requests to the budgets and tell the connection limiter when it is idle.
func (c *Control) AccountFrames(h *callnet.Handler, r *http.Request) {
	conn := connlimit.FromContext(r.Context())
	h.Admit, h.Patience = c.admitFrame, BodyTimeout
	var size int64 // of the request being read
	h.Take = func(bytes int) error {
		if bytes > 0 {
			conn.SetIdle(false)
		}
		size += int64(bytes)
		return c.Requests.take(int64(bytes), size)
	}
	h.Enter = func() {
		conn.SetIdle(false)
		c.gate.enter()
	}
	h.Leave = func() {
		c.gate.leave()
		conn.SetIdle(true)
	}
}

// RequestKind returns the kind of connection slot that a request needs.
func RequestKind(path string) connlimit.Kind {
	switch service, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/"); service {
	case tapedeckv1connect.PeerServiceName:
		return connlimit.Peer
	case "healthz", "livez", "readyz", "metrics", grpchealth.HealthV1ServiceName:
		return connlimit.Probe
	}
	return connlimit.Client
}

// gate counts requests inside.
type gate struct {
	mu    sync.Mutex
	count int
	empty chan struct{} // made by wait, closed when the last request leaves
}

func (g *gate) enter() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.count++
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.count--; g.count == 0 && g.empty != nil {
		close(g.empty)
		g.empty = nil
	}
}

// wait gives a channel that is closed as soon as nobody is inside.
func (g *gate) wait() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.count == 0 {
		empty := make(chan struct{})
		close(empty)
		return empty
	}
	if g.empty == nil {
		g.empty = make(chan struct{})
	}
	return g.empty
}

func (g *gate) inside() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.count
}
