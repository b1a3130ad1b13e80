package callnet

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/genproto/googleapis/rpc/status"
)

const (
	// watchAfter is when a call is taken for a long one, and its caller is watched: that
	// takes a goroutine, which most calls are too short for.
	watchAfter = 20 * time.Millisecond
	// firstBytes of a request have their memory at once; more is given as they come, for there
	// are those that only say that they will send much.
	firstBytes = 64 << 10
)

// Handler takes upgrades and serves the calls that come then.
type Handler struct {
	Server *connect.Server
	// Context ends all connections.
	Context context.Context //nolint:containedctx // of the node that serves
	// KeepAlive, if set, ends a connection too, but only between two calls.
	KeepAlive context.Context //nolint:containedctx // of the node that serves
	// MaxBytes of a request are taken.
	MaxBytes int
	// Idle is how long a connection may be without a call, Patience how long a request may
	// take to come.
	Idle, Patience time.Duration
	// Enter is called when a request is there, and Leave when its answer is written.
	Enter, Leave func()
	// Begin, if set, gets the procedure of each request before its message is read.
	Begin func(procedure string)
	// Expect, if set, gets the announced size of a large request. Its error refuses the call before
	// any of the request is buffered.
	Expect func(bytes int) error
	// Take counts bytes of a request that have come in; its error refuses the call. What was taken
	// is given back when the request is decoded, by a negative number.
	Take func(bytes int) error
	// Admit, if set, sees each request before it is decoded into msg; its error refuses the call.
	// The overhead, the memory that decoding adds, is passed to Take and given back when the call ends.
	Admit func(request []byte, msg any) (overhead int, err error)
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if !WantsUpgrade(w, req, protocol, "direct RPC clients") {
		return
	}
	conn, err := AcceptUpgrade(w, protocol)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(h.Context, func() { _ = conn.Close() })()
	c := &caller{Handler: h, conn: conn, in: bufio.NewReaderSize(conn, readBytes), info: connect.CallInfo{
		PeerAddr: conn.RemoteAddr().String(), Protocol: protocol, Codec: connect.CodecNameProto,
	}}
	keepAlive := cmp.Or(h.KeepAlive, h.Context)
	defer context.AfterFunc(keepAlive, c.closeIfIdle)()
	for keepAlive.Err() == nil && c.serve() == nil {
	}
}

// caller is a connection.
type caller struct {
	*Handler
	conn net.Conn
	in   *bufio.Reader
	info connect.CallInfo

	hasCall atomic.Bool
}

func (c *caller) closeIfIdle() {
	if !c.hasCall.Load() {
		_ = c.conn.Close()
	}
}

// serve takes one call. After an error there will be no other.
func (c *caller) serve() error {
	if err := c.conn.SetReadDeadline(time.Now().Add(c.Idle)); err != nil {
		return err
	}
	var head [askBytes]byte
	if _, err := io.ReadFull(c.in, head[:]); err != nil {
		return err
	}
	c.hasCall.Store(true)
	defer c.hasCall.Store(false)
	size := int64(binary.LittleEndian.Uint32(head[:])) - (askBytes - sizeBytes)
	name := int64(head[askBytes-1])
	if size < name {
		return errors.New("a request is shorter than its procedure's name")
	}
	if err := c.conn.SetReadDeadline(time.Now().Add(c.Patience)); err != nil {
		return err
	}
	procedure := make([]byte, name)
	if _, err := io.ReadFull(c.in, procedure); err != nil {
		return err
	}
	called := string(procedure)
	if c.Begin != nil {
		c.Begin(called)
	}
	s := &answering{to: c}
	defer s.end()
	s.read(size - name)
	if s.lost != nil && !errors.Is(s.lost, os.ErrDeadlineExceeded) {
		return s.lost // with the caller
	}
	c.Enter()
	defer c.Leave()
	patience := time.Duration(binary.LittleEndian.Uint32(head[sizeBytes:])) * time.Millisecond
	if err := c.call(patience, called, s); !s.sent {
		return errors.Join(s.write(failed, statusOf(err)), s.lost)
	}
	return s.lost
}

func (c *caller) call(patience time.Duration, procedure string, s *answering) error {
	ctx, cancel := context.WithCancel(c.Context)
	defer cancel()
	if patience > 0 {
		var end context.CancelFunc
		ctx, end = context.WithTimeout(ctx, patience)
		defer end()
	}
	defer c.watch(cancel)()
	info := c.info
	return c.Server.Call(ctx, procedure, &info, s)
}

// watch gives a long call up when its caller has gone.
func (c *caller) watch(giveUp func()) (unwatch func()) {
	over := make(chan struct{})
	timer := time.AfterFunc(watchAfter, func() {
		defer close(over)
		if _, err := c.in.Peek(1); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			giveUp()
		}
	})
	return func() {
		if !timer.Stop() {
			_ = c.conn.SetReadDeadline(time.Unix(1, 0))
			<-over
		}
	}
}

// answering is a call as its handler sees it.
type answering struct {
	to       *caller
	request  *[]byte // nil: decoded
	taken    int     // bytes of it that count
	overhead int     // as Admit said
	refused  error   // why it cannot be decoded
	sent     bool
	lost     error // why there can be no other call
}

// read takes a request. One that is refused is read all the same: who writes would not
// see the answer.
func (s *answering) read(size int64) {
	if size > int64(s.to.MaxBytes) {
		s.refuse(connect.Errorf(connect.CodeResourceExhausted, "at most %d bytes are allowed", s.to.MaxBytes), size)
		return
	}
	if size > firstBytes && s.to.Expect != nil {
		if err := s.to.Expect(int(size)); err != nil {
			s.refuse(err, size)
			return
		}
	}
	s.request = borrow(int(min(size, firstBytes)), int(size))
	for left := int(size); left > 0; {
		b := *s.request
		if len(b) == cap(b) {
			b = slices.Grow(b, min(left, max(len(b), firstBytes)))
		}
		n, err := s.to.in.Read(b[len(b):min(cap(b), len(b)+left)])
		*s.request, left, s.taken = b[:len(b)+n], left-n, s.taken+n
		if err != nil {
			s.refused, s.lost = err, err
			return
		}
		if err := s.to.Take(n); err != nil {
			s.refuse(err, int64(left))
			return
		}
	}
}

func (s *answering) refuse(why error, rest int64) {
	s.refused = why
	s.release() // the rest can take long
	_, s.lost = io.CopyN(io.Discard, s.to.in, rest)
}

func (s *answering) release() {
	if s.taken > 0 {
		_ = s.to.Take(-s.taken)
		s.taken = 0
	}
	if s.request != nil {
		giveBack(s.request)
		s.request = nil
	}
}

func (s *answering) admit(msg any) error {
	if s.to.Admit == nil {
		return nil
	}
	overhead, err := s.to.Admit(*s.request, msg)
	if err != nil || overhead == 0 {
		return err
	}
	s.overhead = overhead
	return s.to.Take(overhead)
}

func (s *answering) end() {
	s.taken += s.overhead
	s.release()
}

// SendHeaders implements connect.ServerStream.
func (s *answering) SendHeaders() error { return nil }

// Receive implements connect.ServerStream.
func (s *answering) Receive(msg any) error {
	switch {
	case s.refused != nil:
		return s.refused
	case s.request == nil:
		return io.EOF
	}
	defer s.release()
	if err := s.admit(msg); err != nil {
		return err
	}
	if err := decode(*s.request, msg); err != nil {
		return connect.NewError(connect.CodeInvalidArgument, "the request cannot be decoded").WithCause(err)
	}
	return nil
}

// Send implements connect.ServerStream.
func (s *answering) Send(msg any) error {
	return s.write(done, msg)
}

func (s *answering) write(how byte, msg any) error {
	b, parts, err := encodeResponse([]byte{sizeBytes: how}, msg)
	if err != nil {
		return connect.NewError(connect.CodeInternal, "the response cannot be encoded").WithCause(err)
	}
	defer giveBack(b)
	s.sent = true
	err = writeParts(s.to.conn, parts)
	s.lost = errors.Join(s.lost, err)
	return err
}

// statusOf is what a caller learns of an error: no more than was meant for it.
func statusOf(err error) *status.Status {
	var e *connect.Error
	if !errors.As(err, &e) {
		return &status.Status{Code: int32(connect.CodeUnknown)}
	}
	out := &status.Status{Code: int32(e.Code()), Message: e.Message()}
	for _, d := range e.Details() {
		out.Details = append(out.Details, connectproto.ErrorDetailToAny(d))
	}
	return out
}
