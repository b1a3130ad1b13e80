package callnet

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/bytedance/gopkg/lang/dirtmake"
	"google.golang.org/genproto/googleapis/rpc/status"
)

const (
	idleFor = time.Minute // must be less than a server's Idle
	maxIdle = 256         // connections that are kept
	// refusedFor is how long a node is not asked again that takes no upgrade.
	refusedFor = time.Minute
	// upgradePatience is for a node, or a proxy before it, to take the upgrade or not.
	upgradePatience = 2 * time.Second
	keepAlive       = 15 * time.Second
)

// errRefused says that calls go by HTTP to this node: it is behind a proxy.
var errRefused = errors.New("no upgrade")

// Transport makes the unary calls of one node's clients. It is a connect.Transport.
type Transport struct {
	Address  string // host:port
	MaxBytes int    // of an answer
	// Other is for streams, and for all calls while the node takes no upgrade.
	Other connect.Transport
	// Dial, if set, opens the connections.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Header, if set, returns extra headers for each upgrade request.
	Header func() http.Header
	// Authorization, if set, returns the current value of that header in Header. A connection
	// that was upgraded with another value is not reused.
	Authorization func() string

	mu       sync.Mutex
	idle     []*conn // in the order of their last use
	reaping  bool    // reap will come
	refusing time.Time
}

type conn struct {
	net.Conn
	in   *bufio.Reader
	used time.Time

	authorization string
}

// NewClientStream implements connect.Transport.
func (t *Transport) NewClientStream(ctx context.Context, spec connect.Spec) (connect.ClientStream, error) {
	if spec.StreamType != connect.StreamTypeUnary || len(spec.Procedure) > math.MaxUint8 {
		return t.Other.NewClientStream(ctx, spec)
	}
	c, err := t.take(ctx)
	switch {
	case errors.Is(err, errRefused):
		return t.Other.NewClientStream(ctx, spec)
	case err != nil:
		return nil, broken(ctx, err)
	}
	s := &asking{ctx: ctx, of: t, conn: c, procedure: spec.Procedure}
	s.unwatch = context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	return s, nil
}

// CloseIdleConnections closes the connections without a call.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closeIdle(time.Now())
}

// closeIdle closes what was not used since then. Under mu.
func (t *Transport) closeIdle(since time.Time) {
	n := 0
	for n < len(t.idle) && !t.idle[n].used.After(since) {
		_ = t.idle[n].Close()
		n++
	}
	clear(t.idle[:n])
	t.idle = t.idle[n:]
}

func (t *Transport) reap() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closeIdle(time.Now().Add(-idleFor))
	if t.reaping = len(t.idle) > 0; t.reaping {
		time.AfterFunc(idleFor, t.reap)
	}
}

// take gives the connection that was used last, or a new one.
func (t *Transport) take(ctx context.Context) (*conn, error) {
	for {
		t.mu.Lock()
		last, refused := len(t.idle)-1, time.Now().Before(t.refusing)
		if last < 0 {
			t.mu.Unlock()
			if refused {
				return nil, errRefused
			}
			return t.dial(ctx)
		}
		c := t.idle[last]
		t.idle[last] = nil
		t.idle = t.idle[:last]
		t.mu.Unlock()
		if !gone(c.Conn) && (t.Authorization == nil || t.Authorization() == c.authorization) {
			return c, nil
		}
		_ = c.Close()
	}
}

func (t *Transport) giveBack(c *conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.idle) >= maxIdle {
		_ = c.Close()
		return
	}
	c.used = time.Now()
	t.idle = append(t.idle, c)
	if !t.reaping {
		t.reaping = true
		time.AfterFunc(idleFor, t.reap)
	}
}

func (t *Transport) dial(ctx context.Context) (*conn, error) {
	dial := t.Dial
	if dial == nil {
		dial = (&net.Dialer{Timeout: upgradePatience, KeepAlive: keepAlive}).DialContext
	}
	raw, err := dial(ctx, "tcp", t.Address)
	if err != nil {
		return nil, err
	}
	var header http.Header
	if t.Header != nil {
		header = t.Header()
	}
	short, cancel := context.WithTimeout(ctx, upgradePatience)
	defer cancel()
	unwatch := context.AfterFunc(short, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	c := &conn{Conn: raw, in: bufio.NewReaderSize(raw, readBytes), authorization: header.Get("Authorization")}
	resp, err := AskUpgrade(raw, c.in, "http://"+t.Address+Path, protocol, header)
	if unwatch() && err == nil && resp.StatusCode == http.StatusSwitchingProtocols &&
		resp.Header.Get("Upgrade") == protocol {
		return c, nil
	}
	_ = raw.Close()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	// Who answers with something else, or not at all, may do better with plain HTTP.
	t.mu.Lock()
	t.refusing = time.Now().Add(refusedFor)
	t.mu.Unlock()
	return nil, errRefused
}

// broken is the error of a call without an answer.
func broken(ctx context.Context, err error) error {
	switch cause := ctx.Err(); {
	case errors.Is(cause, context.DeadlineExceeded):
		return connect.NewError(connect.CodeDeadlineExceeded, cause.Error()).WithCause(cause)
	case cause != nil:
		return connect.NewError(connect.CodeCanceled, cause.Error()).WithCause(cause)
	}
	return connect.NewError(connect.CodeUnavailable, err.Error()).WithCause(err)
}

// asking is a call. It has its connection until the answer is there.
type asking struct {
	ctx       context.Context //nolint:containedctx // a stream is one call's
	of        *Transport
	conn      *conn // nil: given back, or closed
	procedure string
	unwatch   func() bool // false: the context has ended, and the connection's deadline is over
}

// SendHeaders implements connect.ClientStream.
func (s *asking) SendHeaders() error { return nil }

// CloseSend implements connect.ClientStream.
func (s *asking) CloseSend() error { return nil }

// Send implements connect.ClientStream.
func (s *asking) Send(msg any) error {
	if s.conn == nil {
		return io.EOF
	}
	var room [askBytes + math.MaxUint8]byte
	head := room[:askBytes]
	if end, ok := s.ctx.Deadline(); ok {
		left := min(max(time.Until(end).Milliseconds(), 1), math.MaxUint32)
		binary.LittleEndian.PutUint32(head[sizeBytes:], uint32(left))
	}
	head[askBytes-1] = byte(len(s.procedure))
	b, err := frame(append(head, s.procedure...), msg)
	if err != nil {
		return connect.NewError(connect.CodeInternal, "the request cannot be encoded").WithCause(err)
	}
	defer giveBack(b)
	if _, err := s.conn.Write(*b); err != nil {
		return broken(s.ctx, err)
	}
	return nil
}

// Receive implements connect.ClientStream.
func (s *asking) Receive(msg any) error {
	if s.conn == nil {
		return io.EOF
	}
	how, b, err := s.answer()
	if err != nil {
		_ = s.Close()
		return err
	}
	if s.unwatch() {
		s.of.giveBack(s.conn)
		s.conn = nil
	}
	if how == failed {
		return refusal(b)
	}
	if err := decodeResponse(b, msg); err != nil {
		return connect.NewError(connect.CodeInternal, "the response cannot be decoded").WithCause(err)
	}
	return nil
}

func (s *asking) answer() (how byte, b []byte, err error) {
	var head [answerBytes]byte
	if _, err := io.ReadFull(s.conn.in, head[:]); err != nil {
		return 0, nil, broken(s.ctx, err)
	}
	size := int64(binary.LittleEndian.Uint32(head[:])) - (answerBytes - sizeBytes)
	if size < 0 || size > int64(s.of.MaxBytes) {
		return 0, nil, connect.Errorf(connect.CodeResourceExhausted,
			"the response has %d bytes; at most %d are allowed", size, s.of.MaxBytes)
	}
	// The buffer is not pooled, because the delivered messages refer to it. The read fills it, so it is not cleared.
	b = dirtmake.Bytes(int(size), int(size))
	if _, err := io.ReadFull(s.conn.in, b); err != nil {
		return 0, nil, broken(s.ctx, err)
	}
	return head[sizeBytes], b, nil
}

// refusal is an error as the node gave it.
func refusal(b []byte) error {
	s := new(status.Status)
	if err := decode(b, s); err != nil {
		return connect.NewError(connect.CodeInternal, "the node's error cannot be decoded").WithCause(err)
	}
	e := connect.NewError(connect.Code(s.GetCode()), s.GetMessage())
	for _, d := range s.GetDetails() {
		e = e.WithDetail(&connect.ErrorDetail{Type: string(d.MessageName()), Value: d.GetValue()})
	}
	return e.WithRemote()
}

// Close implements connect.ClientStream. A call without an answer is given up with its connection.
func (s *asking) Close() error {
	if s.conn != nil {
		s.unwatch()
		_ = s.conn.Close()
		s.conn = nil
	}
	return nil
}
