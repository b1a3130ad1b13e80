package tlsnet

import (
	"crypto/tls"
	"net"
	"sync"
	"time"
)

// recordBytes is the most plaintext that a TLS record holds.
const recordBytes = 16 << 10

var records = sync.Pool{New: func() any { return new([recordBytes]byte) }}

// Conn is an established TLS connection. A tls.Conn makes a system call for each record and
// a record for each of net.Buffers. Conn fills its records and transfers about 128 KiB per call;
// go test -bench Transfer compares the two.
type Conn struct {
	net.Conn // for addresses and deadlines
	tls      *tls.Conn
	socket   socket
	onClose  func() // may be nil

	writing  sync.Mutex
	writeErr error // permanent, because part of a record may have been sent
}

func newConn(raw net.Conn, side func(net.Conn, *tls.Config) *tls.Conn, cfg *tls.Config) *Conn {
	cfg.DynamicRecordSizingDisabled = true // receivers need whole messages, so small records only cost
	c := &Conn{Conn: raw, socket: socket{Conn: raw}}
	c.tls = side(&c.socket, cfg)
	return c
}

// NetConn returns the underlying connection, as tls.Conn does.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) { return c.tls.Read(p) }

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.encrypt(p)
	if c.flush(); c.writeErr != nil {
		return 0, c.writeErr
	}
	return len(p), nil
}

// WriteBuffers writes the concatenation of parts.
func (c *Conn) WriteBuffers(parts [][]byte) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	buffer, _ := records.Get().(*[recordBytes]byte)
	defer records.Put(buffer)
	small := buffer[:0]
	for _, part := range parts {
		large := len(part) >= recordBytes/2 // copying it costs more than another record
		if large || len(small)+len(part) > recordBytes {
			c.encrypt(small)
			small = small[:0]
		}
		if large {
			c.encrypt(part)
		} else {
			small = append(small, part...)
		}
	}
	c.encrypt(small)
	c.flush()
	return c.writeErr
}

// TryWrite accepts p, of at most 64 KiB, without waiting for the network, and reports whether all of
// it was sent. If not, the caller must next call Write or WriteBuffers, which send the rest first or
// return the error. It must not be called during another write.
func (c *Conn) TryWrite(p []byte) bool {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.writeErr == nil {
		_, c.writeErr = c.tls.Write(p)
	}
	return c.writeErr == nil && c.socket.tryFlush()
}

func (c *Conn) encrypt(p []byte) {
	for len(p) > 0 && c.writeErr == nil {
		n := min(len(p), recordBytes)
		_, c.writeErr = c.tls.Write(p[:n])
		if p = p[n:]; c.socket.full() {
			c.flush()
		}
	}
}

func (c *Conn) flush() {
	if c.writeErr == nil {
		c.writeErr = c.socket.flush()
	}
}

// Close implements net.Conn. It never blocks: the closing alert is dropped if it would have to wait.
func (c *Conn) Close() error {
	if c.onClose != nil {
		c.onClose()
	}
	if c.writing.TryLock() {
		if c.writeErr == nil && c.tls.CloseWrite() == nil && c.SetWriteDeadline(time.Time{}) == nil {
			c.socket.tryFlush()
		}
		c.socket.discard()
		c.writeErr = net.ErrClosed
		c.writing.Unlock()
	}
	return c.Conn.Close()
}
