package tlsnet

import (
	"errors"
	"net"
	"sync"
)

const (
	// batchBytes of records are written with one system call.
	batchBytes = 128 << 10
	// bufferBytes leaves room for the record that completes a batch.
	bufferBytes = batchBytes + recordBytes + 8<<10
)

// buffers are borrowed only while data is in transit, so idle connections hold none.
var buffers = sync.Pool{New: func() any { return new([bufferBytes]byte) }}

func borrow() []byte {
	b, _ := buffers.Get().(*[bufferBytes]byte)
	return b[:]
}

func release(b []byte) {
	if b != nil {
		buffers.Put((*[bufferBytes]byte)(b[:bufferBytes]))
	}
}

// socket buffers the ciphertext between crypto/tls and the network.
type socket struct {
	net.Conn
	established bool  // the handshake, which is not buffered, is complete
	turn        *turn // during a server's handshake; otherwise nil

	// crypto/tls serializes reads.
	in     []byte // borrowed, or nil
	unread []byte
	bulk   bool // the last read filled a large buffer, so more data is probably waiting

	mu  sync.Mutex // never held while waiting; crypto/tls also writes during a read
	out []byte     // borrowed, or nil
}

// Read implements net.Conn.
func (s *socket) Read(p []byte) (int, error) {
	if len(s.unread) == 0 && s.bulk {
		s.in = borrow()
		s.unread = s.in[:tryRead(s.Conn, s.in)]
		s.bulk = len(s.unread) == len(s.in)
	}
	n := copy(p, s.unread)
	if s.unread = s.unread[n:]; len(s.unread) == 0 {
		release(s.in)
		s.in, s.unread = nil, nil
	}
	if n > 0 {
		return n, nil
	}
	s.turn.end()
	n, err := s.Conn.Read(p)
	s.turn.begin()
	s.bulk = s.established && n == len(p) && n >= recordBytes/2
	return n, err
}

// Write implements net.Conn. After the handshake, it holds the data until the next flush.
func (s *socket) Write(p []byte) (int, error) {
	if !s.established {
		s.turn.end()
		defer s.turn.begin()
		return s.Conn.Write(p)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out == nil {
		s.out = borrow()[:0]
	}
	if len(s.out)+len(p) > bufferBytes {
		return 0, errors.New("too many unsent TLS records")
	}
	s.out = append(s.out, p...)
	return len(p), nil
}

func (s *socket) full() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.out) >= batchBytes
}

// flush sends the buffered records. The caller serializes flush and tryFlush.
func (s *socket) flush() error {
	s.mu.Lock()
	out := s.out
	s.out = nil
	s.mu.Unlock()
	if out == nil {
		return nil
	}
	defer release(out)
	_, err := s.Conn.Write(out)
	return err
}

// tryFlush sends as much as it can without waiting, and reports whether that was everything.
func (s *socket) tryFlush() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := tryWrite(s.Conn, s.out); n < len(s.out) {
		s.out = s.out[:copy(s.out, s.out[n:])]
		return false
	}
	release(s.out)
	s.out = nil
	return true
}

// discard drops the unsent records. A connection whose peer has closed first would otherwise keep their buffer.
func (s *socket) discard() {
	s.mu.Lock()
	defer s.mu.Unlock()
	release(s.out)
	s.out = nil
}
