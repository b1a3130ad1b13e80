package admission

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

const (
	// MaxHeaderBytes limits the request line and the headers of an HTTP request. It is twice the largest token.
	MaxHeaderBytes = 32 << 10
	// fieldBytes is the memory of a parsed header or query parameter, apart from its text.
	fieldBytes = 128
	// headerAllowance is the part of a request's headers that the limit on connections covers. It has room for the
	// largest token, so that clients without a credential cannot keep out those with usual headers.
	headerAllowance = 20 << 10
	// streamHeaderBytes of StreamBytes are for headers.
	streamHeaderBytes = 4 << 10
)

var errHeadersFull = errors.New("the memory limit for large headers is reached")

// headerBytes estimates the memory of a request's line and headers.
func headerBytes(r *http.Request) int {
	size := len(r.Method) + len(r.Host) + len(r.RequestURI) + strings.Count(r.URL.RawQuery, "&")*fieldBytes
	for name, values := range r.Header {
		for _, value := range values {
			size += fieldBytes + len(name) + len(value)
		}
	}
	return size + len(r.Trailer)*fieldBytes
}

// StreamCharge returns the bytes that an HTTP/2 request takes from Control.Streams.
func StreamCharge(r *http.Request) int { return StreamBytes + max(0, headerBytes(r)-streamHeaderBytes) }

// ChargeHeaders charges the headers of a request beyond their allowance, until release is called. It reports
// whether they fit.
func (c *Control) ChargeHeaders(r *http.Request) (release func(), ok bool) {
	if conn := meteredConnOf(r.Context()); conn != nil {
		conn.endHeaders() // the server reports no StateActive for a pipelined request
	}
	return c.takeUnauthenticated(r, headerBytes(r)-headerAllowance)
}

// ChargeProbe charges an HTTP/2 request that needs no client slot, unless it is the only one of its connection.
func (c *Control) ChargeProbe(r *http.Request) (release func(), ok bool) {
	conn := meteredConnOf(r.Context())
	if conn == nil || conn.hasProbe.Swap(true) {
		return c.takeUnauthenticated(r, StreamCharge(r))
	}
	return func() { conn.hasProbe.Store(false) }, true
}

func (c *Control) takeUnauthenticated(r *http.Request, bytes int) (release func(), ok bool) {
	if bytes <= 0 {
		return func() {}, true
	}
	hold := c.Logins.Hold(engine.ClientOf(r.Context()))
	return hold.Release, hold.Take(bytes)
}

// MeterHeaders returns a listener whose connections charge HTTP/1 headers as they arrive. The server parses them
// before any handler runs, and a short line takes twenty times its size. The server's hooks must call
// MeteredContext and MeteredState.
func (c *Control) MeterHeaders(inner net.Listener) net.Listener {
	return meteredListener{inner, c.Logins}
}

type meteredListener struct {
	net.Listener
	budget *Budget
}

// Accept implements net.Listener.
func (l meteredListener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	conn := &meteredConn{Conn: socket, hold: l.budget.Hold(engine.Client{})}
	conn.inHeaders.Store(true)
	return conn, nil
}

type meteredConn struct {
	net.Conn
	hold      *Hold
	inHeaders atomic.Bool
	isHTTP2   atomic.Bool // its frames and header lists have limits that fit into a connection's memory
	hasProbe  atomic.Bool

	// The server's goroutine uses these while inHeaders is set.
	start   []byte // the connection's first bytes, until they show the protocol
	arrived int    // the memory for the headers so far
}

type meteredKey struct{}

func meteredConnOf(ctx context.Context) *meteredConn {
	conn, _ := ctx.Value(meteredKey{}).(*meteredConn)
	return conn
}

// MeteredContext is the hook for http.Server.ConnContext. ctx must have the connection's client.
func MeteredContext(ctx context.Context, conn net.Conn) context.Context {
	metered, ok := conn.(*meteredConn)
	if !ok {
		return ctx
	}
	metered.hold.client = engine.ClientOf(ctx)
	return context.WithValue(ctx, meteredKey{}, metered)
}

// MeteredState is the hook for http.Server.ConnState.
func MeteredState(conn net.Conn, state http.ConnState) {
	metered, ok := conn.(*meteredConn)
	switch {
	case !ok || metered.isHTTP2.Load():
	case state == http.StateIdle:
		metered.arrived = 0
		metered.inHeaders.Store(true)
	case state == http.StateActive, state == http.StateClosed: // the server has parsed the headers, or given up
		metered.endHeaders()
	}
}

// Unmetered returns the connection that the listener inside MeterHeaders has accepted.
func Unmetered(conn net.Conn) net.Conn {
	if metered, ok := conn.(*meteredConn); ok {
		return metered.Upgraded()
	}
	return conn
}

// Upgraded returns the connection that another protocol continues on; see upgrade.Accept.
func (c *meteredConn) Upgraded() net.Conn { return c.Conn }

// CloseWrite lets the server end a refused request without a reset, which could discard the response.
func (c *meteredConn) CloseWrite() error {
	if socket, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return socket.CloseWrite()
	}
	return nil
}

func (c *meteredConn) endHeaders() {
	if c.inHeaders.Swap(false) && c.arrived > headerAllowance {
		c.hold.Release()
	}
}

// Read implements io.Reader. The last bytes of the headers arrive together with the body, so bytes are charged
// only once the server asks for more.
func (c *meteredConn) Read(p []byte) (int, error) {
	if !c.inHeaders.Load() {
		return c.Conn.Read(p)
	}
	if excess := c.arrived - headerAllowance; excess > 0 && !c.hold.Take(excess-c.hold.Bytes()) {
		return 0, &net.OpError{Op: "read", Net: "tcp", Err: errHeadersFull} // the server closes the connection
	}
	n, err := c.Conn.Read(p)
	c.arrived += n + bytes.Count(p[:n], []byte("\n"))*fieldBytes
	const preface = "PRI * HTTP/2.0\r\n\r\n"
	if missing := len(preface) - len(c.start); missing > 0 {
		c.start = append(c.start, p[:min(n, missing)]...)
		if string(c.start) == preface {
			c.isHTTP2.Store(true)
			c.endHeaders()
		}
	}
	return n, err
}
