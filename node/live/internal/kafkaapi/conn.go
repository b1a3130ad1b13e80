package kafkaapi

import (
	"bufio"
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
)

const (
	// maxInFlight is the number of Produce requests that a connection reads ahead. Idempotent producers send five.
	maxInFlight  = 8
	idleTimeout  = 10 * time.Minute // as in Kafka
	loginTimeout = 30 * time.Second
)

// conn is a client's connection. Its reader goroutine owns the fields; the handlers of open
// APIs may use them too, because the reader waits for those. Only exclusive requests use joined and advertised.
type conn struct {
	server *Server
	socket net.Conn
	reader *bufio.Reader
	base   context.Context // has the connection's certificate and limiter entry
	login

	reading     context.Context // ends when the client has left or the node drains
	stopReading context.CancelFunc
	connected   context.Context // ends when the client has left; a draining node still owes it responses
	disconnect  context.CancelFunc
	inFlight    chan struct{}
	// These are closed when a request and all before it are complete. All but Produce requests are exclusive.
	last, lastExclusive chan struct{}
	appends             map[appendKey]*pendingAppend // the latest of each partition
	joined              joinedGeneration
	hasCertificate      bool // of a client, as far as its requests have shown
	slowReads           *slowReads

	refused       sync.Once
	wasRefused    atomic.Bool
	resetsOnClose atomic.Bool

	// From its first share session on, the connection counts as a request in progress, so that a node that stops
	// waits until the sessions' records are released.
	firstShareSession sync.Once
	leaveControl      func() // nil: it has opened no share session
}

func newConn(s *Server, socket net.Conn) *conn {
	c := &conn{server: s, socket: socket, reader: bufio.NewReaderSize(socket, readBufferBytes),
		inFlight: make(chan struct{}, maxInFlight), last: make(chan struct{}), appends: map[appendKey]*pendingAppend{}}
	c.base = s.node.Control.Conns.ConnContext(tlsnet.ConnContext(s.node.Engine.Context(), socket), socket)
	c.reading, c.stopReading = context.WithCancel(s.accepting)
	c.connected, c.disconnect = context.WithCancel(context.Background())
	c.lastExclusive = c.last
	c.slowReads = newSlowReads()
	close(c.last)
	c.setResetOnClose(true)
	return c
}

func (c *conn) serve() {
	s := c.server
	s.connections.Inc()
	defer s.connections.Dec()
	defer s.node.Control.Conns.ConnState(c.socket, http.StateClosed)
	defer c.close()
	defer context.AfterFunc(s.node.Engine.Context(), c.close)()
	defer context.AfterFunc(c.reading, func() { _ = c.socket.SetReadDeadline(time.Unix(1, 0)) })()
	defer c.logout()
	if !s.awaitRegistration() {
		c.refuse("not_registered", errors.New("the node's Kafka address is not in the cluster's metadata yet"))
	}
	// Before authentication, requests do not extend the deadline.
	for loginDeadline := time.Now().Add(loginTimeout); c.readRequest(loginDeadline); {
	}
	if draining := s.accepting.Err() != nil; !draining {
		c.disconnect()
	}
	c.stopReading()
	<-c.last
	c.endShareSessions()
}

func (c *conn) close() {
	c.stopReading()
	c.disconnect()
	if c.resetsOnClose.Load() {
		_ = belowTLS(c.socket).Close() // the closing alert of TLS would look like a normal end
	}
	_ = c.socket.Close()
}

// temporaryRefusals are the reasons after which a client should try again, here or at another node.
var temporaryRefusals = []string{"connection_limit", "not_registered", "unavailable"}

// refuse closes the connection, which is the protocol's only response to most invalid requests.
func (c *conn) refuse(reason string, err error) bool {
	c.countRefusal(reason, err)
	c.wasRefused.Store(true)
	if !slices.Contains(temporaryRefusals, reason) {
		c.setResetOnClose(false)
	}
	c.close()
	return false
}

// setResetOnClose chooses between a TCP reset and a normal end, also for the case that the process is killed.
// If a connection ends normally before the first response after its handshake, franz-go assumes wrong security
// settings and fails all its buffered records. After a reset, it retries. A reset can discard unsent responses.
func (c *conn) setResetOnClose(reset bool) {
	if c.resetsOnClose.Swap(reset) == reset {
		return
	}
	linger := -1
	if reset {
		linger = 0
	}
	if tcp, ok := belowTLS(c.socket).(interface{ SetLinger(seconds int) error }); ok {
		_ = tcp.SetLinger(linger) // it fails only on a closed socket
	}
}

// belowTLS returns the connection below TLS, or the socket itself on a node without TLS.
func belowTLS(socket net.Conn) net.Conn {
	if encrypted, ok := socket.(interface{ NetConn() net.Conn }); ok {
		return encrypted.NetConn()
	}
	return socket
}

func (c *conn) countRefusal(reason string, err error) {
	c.refused.Do(func() {
		c.server.refusals.WithLabelValues(reason).Inc()
		c.server.node.Log.Debug("closing a Kafka connection", "remote", c.socket.RemoteAddr(), "error", err)
	})
}

// readUntil sets the read deadline and reports whether to go on reading.
func (c *conn) readUntil(deadline time.Time) bool {
	return c.socket.SetReadDeadline(deadline) == nil && c.reading.Err() == nil
}

// awaitsLogin reports whether the client has yet to send a credential. Without authentication it needs none, and a
// certificate is one, although the session starts only with the first request that needs it.
func (c *conn) awaitsLogin() bool {
	return c.session == nil && c.server.node.Guard.Enabled() && !c.hasCertificate
}

// awaitRequest waits for the first byte of a request. A connection that is owed a response is not idle.
func (c *conn) awaitRequest(deadline time.Time) bool {
	for {
		if !c.awaitsLogin() {
			deadline = time.Now().Add(idleTimeout)
		}
		if !c.readUntil(deadline) {
			return false
		}
		_, err := c.reader.Peek(1)
		if timeout, ok := errors.AsType[net.Error](err); !ok || !timeout.Timeout() || len(c.inFlight) == 0 {
			return err == nil
		}
	}
}

// readRequest reads and starts one request. It returns false when the connection must end.
func (c *conn) readRequest(loginDeadline time.Time) bool {
	if !c.awaitRequest(loginDeadline) {
		return false
	}
	readHeader := readFrameHeader
	if c.expectsRawToken {
		readHeader = readRawTokenHeader
	}
	h, err := readHeader(c.reader)
	if err != nil {
		return false
	}
	s := c.server
	identity := tlsnet.IdentityOf(c.base)
	c.hasCertificate = identity.Principal != ""
	if !s.credentials.AllowsPlaintext() && !identity.Encrypted {
		return c.refuse("plaintext", errors.New("this node requires TLS"))
	}
	r := &request{server: s, conn: c, header: h, api: s.apis[h.key]}
	r.releases = r.usualReleases[:0]
	produceBytes := int(min(maxProduceBytes, s.node.Control.Budgets.RequestBytes/8*3))
	if err := h.check(r.api, produceBytes); err != nil {
		return c.refuse("invalid", err)
	}
	if !r.api.open && c.session == nil {
		if err := c.authenticate(nil); err != nil {
			return c.refuse("unauthenticated", err)
		}
	}
	stopWatching := c.watchForHangUp()
	isRead := c.admit(r) && c.readBody(r, loginDeadline)
	stopWatching()
	if !isRead {
		r.release()
		return false
	}
	// The request may have waited in the socket while the node was frozen. Its client has then sent it to another
	// node and gone on, so it would repeat a batch out of order or set a committed offset back. A Fetch does no harm,
	// and is frequent enough for the system call to matter.
	if h.key != kmsg.Fetch && r.awaitsResponse() && c.clientHasLeft() {
		r.release()
		c.countRefusal("abandoned", errors.New("the client closed the connection before its request was read"))
		c.disconnect()
		return true // batches with acks=0 may follow
	}
	c.start(r)
	return true
}

// admit waits until the connection has room for a request. A request that must wait for
// its turn is not read, so that a client that takes no responses holds none of the request budget.
func (c *conn) admit(r *request) bool {
	turn := c.last
	if r.header.key == kmsg.Produce {
		turn = c.lastExclusive
	}
	select {
	case <-turn:
	case <-c.reading.Done():
		return false
	}
	select {
	case c.inFlight <- struct{}{}:
		r.hold(func() { <-c.inFlight })
	case <-c.reading.Done():
		return false
	}
	if slot := connlimit.FromContext(c.base); !r.api.open {
		if !slot.Begin(connlimit.Client) {
			return c.refuse("connection_limit", errors.New("the node has too many connections"))
		}
		r.hold(func() { slot.End(connlimit.Client) })
	}
	return true
}

// start runs a request on its own goroutine, so that the reader notices if the client leaves.
func (c *conn) start(r *request) {
	c.server.requests.WithLabelValues(r.header.key.Name()).Inc()
	r.hold(c.server.node.Control.Enter())
	r.response, r.ctx = r.body.ResponseKind(), c.reading
	previous, done := c.last, make(chan struct{})
	if produce, ok := r.body.(*kmsg.ProduceRequest); ok {
		r.ctx, r.appends = c.session, c.enqueue(produce)
		if r.awaitsResponse() { // a producer with acks=0 may leave before its batches are written
			r.ctx = c.sessionWhileConnected
		}
	} else {
		c.lastExclusive = done
		if !r.api.open {
			r.ctx = c.sessionWhileReading
		}
	}
	r.ctx = access.WithKafkaNeeds(r.ctx, aclNeeds[r.header.key])
	c.last = done
	c.server.workers.start(func() {
		defer close(done)
		defer r.release()
		endTurn := r.awaitTurn()
		r.api.serve(r)
		<-previous
		parts := c.encodeResponse(r)
		endTurn()
		c.respond(r, parts)
	})
	if r.api.open {
		<-done
	}
}

// encodeResponse returns the parts of a response, and charges them until the request ends. It returns nil if
// there is nothing to send.
func (c *conn) encodeResponse(r *request) [][]byte {
	if r.response == nil {
		return nil
	}
	if r.header.isRawToken {
		return [][]byte{be.AppendUint32(nil, 0)} // both mechanisms end with an empty token
	}
	if throttled, ok := r.response.(kmsg.SetThrottleResponse); ok {
		throttled.SetThrottle(int32(r.throttled.Milliseconds()))
	}
	const usualFrameBytes = 512
	buffer, putBack := borrowRecords(usualFrameBytes + r.copiedBytes)
	frame := appendResponse(buffer, r.header.correlation, r.response)
	r.keepBorrowed(buffer, frame, putBack)
	release := r.chargeResponse(len(frame))
	if frame == nil || release == nil {
		c.refuse("response_limit", errors.New("the response is too large"))
		return nil
	}
	r.hold(release)
	if r.fetched != nil {
		return spliceRecords(frame, r.response.(*kmsg.FetchResponse), r.fetched)
	}
	return [][]byte{frame}
}

func (c *conn) respond(r *request, parts [][]byte) {
	if parts != nil {
		r.body, r.response, r.appends = nil, nil, nil // the write can take long
		r.memory.Release()
		if !r.api.open {
			c.setResetOnClose(false)
		}
		if writeParts(c.socket, parts) != nil {
			c.close()
		}
	}
	if r.closeAfter != nil {
		c.refuse(r.closeAfter.reason, r.closeAfter.err)
	}
}
