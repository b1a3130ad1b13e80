package tlsnet

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"runtime"
	"sync"
	"syscall"
	"time"
)

const (
	acceptTimeout = 10 * time.Second // for the first byte and the handshake together
	// handshakeRecord is the first byte of a TLS connection. No HTTP request starts with it.
	handshakeRecord = 0x16
)

// Listen returns a listener for both TLS and plaintext, so that the server can tell a plaintext
// client what is wrong. A nil receiver returns inner.
func (c *Credentials) Listen(inner net.Listener) net.Listener {
	if c == nil {
		return inner
	}
	return listener{inner, c, make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
}

type listener struct {
	net.Listener
	credentials *Credentials
	handshakes  chan struct{} // see turn
}

// Accept implements net.Listener. The handshake happens at the first use of the connection, so a
// slow client delays no other and counts toward the server's connection limit.
func (l listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &serverConn{Conn: raw, credentials: l.credentials, handshakes: l.handshakes}, nil
}

// serverConn is an accepted connection.
type serverConn struct {
	net.Conn
	credentials *Credentials
	handshakes  chan struct{}

	once     sync.Once // sets the next three fields
	stream   net.Conn  // a *Conn or a *plainConn; also guarded by mu
	identity Identity
	err      error

	mu     sync.Mutex
	closed bool
}

// NetConn returns the underlying connection, as tls.Conn does.
func (s *serverConn) NetConn() net.Conn { return s.Conn }

// SyscallConn implements syscall.Conn, so that a server can check the state of the socket.
func (s *serverConn) SyscallConn() (syscall.RawConn, error) {
	socket, ok := s.Conn.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return socket.SyscallConn()
}

func (s *serverConn) start() {
	timeout := time.AfterFunc(acceptTimeout, func() { _ = s.Conn.Close() })
	defer timeout.Stop()
	first := make([]byte, 1)
	if _, s.err = io.ReadFull(s.Conn, first); s.err != nil {
		return
	}
	var stream net.Conn
	if first[0] != handshakeRecord {
		s.credentials.plaintextConns.Add(1)
		stream = &plainConn{s.Conn, first, sync.OnceFunc(func() { s.credentials.plaintextConns.Add(-1) })}
	} else if stream, s.err = s.handshake(first); s.err != nil {
		s.credentials.handshakeFailures.Add(1)
		s.credentials.log.Debug("TLS handshake failed", "remote", s.RemoteAddr(), "error", s.err)
		// A TLS 1.3 client is already sending. Closing now would reset it before it reads the alert.
		timeout.Reset(time.Second)
		_, _ = io.CopyN(io.Discard, s.Conn, batchBytes)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stream = stream; s.closed {
		_ = stream.Close()
	}
}

func (s *serverConn) handshake(first []byte) (net.Conn, error) {
	m := s.credentials.current.Load()
	other := &remote{roots: m.roots}
	conn := newConn(s.Conn, tls.Server, &tls.Config{
		GetCertificate: m.certificateFor,
		NextProtos:     []string{HTTP2, HTTP1},
		MinVersion:     tls.VersionTLS12,
		CipherSuites: []uint16{ // those of TLS 1.2 that HTTP/2 allows
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
			tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		},
		SessionTicketsDisabled: true,
		ClientAuth:             tls.VerifyClientCertIfGiven,
		ClientCAs:              m.roots,
		VerifyConnection: func(state tls.ConnectionState) (err error) {
			if other.chain = state.PeerCertificates; len(other.chain) > 0 {
				other.verified, err = verify(other.chain, m.roots)
			}
			return err
		},
	})
	conn.socket.unread = first
	conn.socket.turn = &turn{slots: s.handshakes}
	err := conn.tls.Handshake()
	conn.socket.turn.end()
	conn.socket.turn = nil
	if err != nil {
		return nil, err
	}
	conn.socket.established = true
	s.identity.Encrypted = true
	if len(other.chain) > 0 {
		s.identity = other.Identity
		s.credentials.track(conn, other)
	}
	return conn, nil
}

// Read implements net.Conn.
func (s *serverConn) Read(p []byte) (int, error) {
	if s.once.Do(s.start); s.err != nil {
		return 0, s.err
	}
	return s.stream.Read(p)
}

// Write implements net.Conn.
func (s *serverConn) Write(p []byte) (int, error) {
	if s.once.Do(s.start); s.err != nil {
		return 0, s.err
	}
	return s.stream.Write(p)
}

// Close implements net.Conn.
func (s *serverConn) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed = true; s.stream != nil {
		return s.stream.Close()
	}
	return s.Conn.Close()
}

// plainConn is an unencrypted connection whose first byte has been inspected.
type plainConn struct {
	net.Conn
	unread  []byte
	onClose func()
}

// Read implements net.Conn.
func (c *plainConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// Close implements net.Conn.
func (c *plainConn) Close() error {
	c.onClose()
	return c.Conn.Close()
}
