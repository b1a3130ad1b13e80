package admission

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// Control holds a node's budgets and their current use.
type Control struct {
	Budgets   Budgets
	Conns     *connlimit.Limiter
	Requests  *Budget // bytes of requests in progress
	Responses *Budget // bytes of large responses that are being written
	// Conversions has the Kafka batches that are being converted or stored. It is separate from Requests,
	// because requests that fill their budget must be able to complete.
	Conversions *Budget
	// Logins has the Kafka requests that need no authentication, and HTTP headers beyond their allowance. They thus
	// take nothing from authenticated requests.
	Logins *Budget
	// Streams has StreamBytes for each HTTP/2 request. The limit on connections bounds the other protocols.
	// It also has each TailCharge.
	Streams *Budget

	Decoder *Decoder // of all stored batches

	bodies bodies
	gate   gate
	turns  turns
	tails  atomic.Int64 // open Tail streams

	unsized sync.Map // from a kind of response to its slots; see BeginUnsized
}

// New returns a Control with nothing in use.
func New(b Budgets) *Control {
	c := &Control{
		Budgets: b, Conns: connlimit.New(b.ClientConns, b.reserveConns),
		Requests:    newBudget(b.RequestBytes, b.RequestBytes/8),
		Responses:   newBudget(b.ResponseBytes, 0),
		Conversions: newBudget(b.conversionBytes(), b.RequestBytes/16),
		Logins:      newBudget(b.loginBytes, 0),
		Streams:     newBudget(int64(b.Streams)*StreamBytes, 0),
		Decoder:     newDecoder(int(b.DecoderBytes)),
		turns:       turns{lines: map[lineKey]*line{}},
	}
	c.bodies.control = c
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

// AccountFrames sets the hooks of h, which serves the upgraded connection of ctx. They charge its requests to
// the budgets and tell the connection limiter when it is idle. authorize is as for AuthorizeLarge.
func (c *Control) AccountFrames(ctx context.Context, h *callnet.Handler,
	authorize func(procedure string) *model.Error) {
	conn := connlimit.FromContext(ctx)
	h.Admit, h.Patience = c.admitFrame, BodyTimeout
	r := reservation{hold: c.Requests.Hold(engine.ClientOf(ctx))}
	var procedure string // of the request being read
	authorizeCurrent := func() *model.Error { return authorize(procedure) }
	h.Begin = func(name string) { procedure, r.authorize = name, authorizeCurrent }
	h.Expect = r.expect
	h.Take = func(bytes int) error {
		if bytes <= 0 {
			r.hold.Return(-bytes)
			return nil
		}
		conn.SetIdle(false)
		return r.take(bytes)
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
	case "healthz", "livez", "readyz", "metrics", HealthService:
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

// HealthService is the name of gRPC's health service.
const HealthService = "grpc.health.v1.Health"
