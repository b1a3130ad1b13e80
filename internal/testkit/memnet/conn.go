package memnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// bufferBytes is the amount of unread data at which a write blocks.
const bufferBytes = 4 << 20

// pipe is one direction of a connection.
type pipe struct {
	changed *sync.Cond
	packets []packet
	size    int       // bytes in packets
	sent    time.Time // of the last packet
	err     error     // set if the reading end is closed or the connection was reset

	endsWithReset bool // the end of the stream is an error, not EOF
}

type packet struct {
	data    []byte // nil marks the end of the stream
	arrival time.Time
}

func newPipe(n *Network) *pipe { return &pipe{changed: sync.NewCond(&n.mu)} }

func (p *pipe) fail(err error) {
	p.packets, p.size, p.err = nil, 0, err
	p.changed.Broadcast()
}

// wait blocks until the pipe changes or, unless it is zero, until the given time.
func (p *pipe) wait(until time.Time) {
	if !until.IsZero() {
		defer time.AfterFunc(time.Until(until), func() {
			p.changed.L.Lock()
			defer p.changed.L.Unlock()
			p.changed.Broadcast()
		}).Stop()
	}
	p.changed.Wait()
}

// conn is one end of a connection.
type conn struct {
	owner                       *Process
	peer                        string // the other end's host
	local, remote               addr
	in, out                     *pipe
	readDeadline, writeDeadline time.Time
	closed                      bool
	resetOnClose                bool
}

func reached(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// opError wraps an error as package net does. Clients decide by these types whether to retry.
func (c *conn) opError(op string, err error) error {
	if _, isErrno := errors.AsType[syscall.Errno](err); isErrno {
		err = os.NewSyscallError(op, err)
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

// Read reports the end of the stream before an expired deadline, as net.Pipe does.
func (c *conn) Read(b []byte) (int, error) {
	n, in := c.owner.network, c.in
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		var next packet
		if len(in.packets) > 0 && n.delivers(c.peer, c.owner.host) {
			next = in.packets[0]
		}
		switch {
		case in.err != nil:
			return 0, c.opError("read", in.err)
		case reached(next.arrival) && next.data == nil && in.endsWithReset:
			return 0, c.opError("read", syscall.ECONNRESET)
		case reached(next.arrival) && next.data == nil:
			return 0, io.EOF
		case reached(c.readDeadline):
			return 0, c.opError("read", os.ErrDeadlineExceeded)
		case reached(next.arrival):
			count := copy(b, next.data)
			if in.packets[0].data = next.data[count:]; count == len(next.data) {
				in.packets[0], in.packets = packet{}, in.packets[1:]
			}
			in.size -= count
			in.changed.Broadcast()
			return count, nil
		case next.arrival.IsZero() || !c.readDeadline.IsZero() && c.readDeadline.Before(next.arrival):
			in.wait(c.readDeadline)
		default:
			in.wait(next.arrival)
		}
	}
}

func (c *conn) Write(b []byte) (int, error) {
	n := c.owner.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		switch {
		case c.closed:
			return 0, c.opError("write", net.ErrClosed)
		case reached(c.writeDeadline):
			return 0, c.opError("write", os.ErrDeadlineExceeded)
		case c.out.err != nil && !n.blocked(c.peer, c.owner.host):
			return 0, c.opError("write", syscall.EPIPE)
		case len(b) == 0 || c.out.err != nil:
			return len(b), nil
		case c.out.size < bufferBytes:
			c.send(b)
			return len(b), nil
		}
		c.out.wait(c.writeDeadline)
	}
}

// send queues data. Writes of the same instant share a packet.
func (c *conn) send(data []byte) {
	out, now := c.out, time.Now()
	out.size += len(data)
	if last := len(out.packets) - 1; last >= 0 && data != nil && out.sent.Equal(now) {
		out.packets[last].data = append(out.packets[last].data, data...)
		return
	}
	n := c.owner.network
	arrival := now.Add(n.latency() + n.delays[[2]string{c.owner.host, c.peer}])
	out.packets = append(out.packets, packet{bytes.Clone(data), arrival})
	out.sent = now
	out.changed.Broadcast()
}

func (c *conn) Close() error {
	c.owner.network.mu.Lock()
	defer c.owner.network.mu.Unlock()
	c.close()
	return nil
}

// HungUp reports whether the other end has closed the connection, even if data that it sent before is unread.
func (c *conn) HungUp() bool {
	c.owner.network.mu.Lock()
	defer c.owner.network.mu.Unlock()
	if len(c.in.packets) == 0 {
		return false
	}
	last := c.in.packets[len(c.in.packets)-1]
	return last.data == nil && reached(last.arrival)
}

// SetLinger with 0 makes Close reset the connection, as it does for a net.TCPConn.
func (c *conn) SetLinger(seconds int) error {
	c.owner.network.mu.Lock()
	defer c.owner.network.mu.Unlock()
	c.resetOnClose = seconds == 0
	return nil
}

func (c *conn) close() {
	if !c.closed {
		c.closed = true
		delete(c.owner.network.conns, c)
		c.out.endsWithReset = c.resetOnClose || c.in.size > 0 // as TCP does if data is unread
		c.in.fail(net.ErrClosed)
		c.send(nil)
	}
}

func (c *conn) setDeadline(deadline *time.Time, p *pipe, t time.Time) error {
	c.owner.network.mu.Lock()
	defer c.owner.network.mu.Unlock()
	*deadline = t
	p.changed.Broadcast()
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error  { return c.setDeadline(&c.readDeadline, c.in, t) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writeDeadline, c.out, t) }
func (c *conn) LocalAddr() net.Addr                { return c.local }
func (c *conn) RemoteAddr() net.Addr               { return c.remote }
