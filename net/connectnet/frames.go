package connectnet

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/bytedance/gopkg/lang/dirtmake"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// Packets go in frames over a connection of their own, for which the sender asks
// the peer's listener with an HTTP upgrade. A Connect stream carries the same
// packets, but copies each byte nine times on its way, where this copies none:
// the parts of a packet are written from where they lie, and read into the slice
// that the receiver gets.
//
// A frame is its length, four bytes in little-endian order, and the packet. The
// length pingFrame stands for a ping, which is answered by one byte, so that a
// peer that hangs is told from one that is idle: a side that hears nothing for
// silence ends the connection. Each piece of what arrives is answered like a ping: a
// slow link may be busy with a long packet, or with many short ones, for far longer,
// and there are pings only where the queue is empty.
const (
	framesPath     = "/tapedeck.v1.PeerService/Frames"
	framesProtocol = "tapedeck-frames/1"
	fromHeader     = "Tapedeck-From"
	toHeader       = "Tapedeck-To"

	headBytes = 4
	pingFrame = 1<<32 - 1
	silence   = pingAfter + pingTimeout
	// pieceBytes must come within silence: that takes a link of 64 KiB/s.
	pieceBytes = 256 << 10
	// frameBufferBytes gathers small frames. Most of a larger one is read into place without a copy.
	frameBufferBytes = 16 << 10
	// refusalBytes of a peer's words are kept.
	refusalBytes = 1 << 10
)

// errNoFrames says that a proxy in front of the peer does not let a connection be upgraded.
var errNoFrames = errors.New("the peer does not accept connection upgrades")

// frames opens a connection for frames and sends until it breaks. opened is
// called once the peer has let the sender in.
func (p *peer) frames(opened func()) error {
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	conn, r, err := p.upgrade(ctx, cancel)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := p.attach(conn); err != nil {
		return err
	}
	defer p.detach()
	opened()
	ended := make(chan error, 1)
	go func() {
		ended <- pongs(conn, r)
		_ = conn.Close() // a write that hangs ends
	}()
	ping := time.NewTicker(pingAfter)
	defer ping.Stop()
	for {
		for rest, packets := p.take(); rest != nil || packets != nil; rest, packets = p.take() {
			if err := writeFrames(conn, rest, packets); err != nil {
				return fmt.Errorf("send: %w", err)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-ended:
			return err
		case <-ping.C:
			if err := p.ping(conn); err != nil {
				return fmt.Errorf("ping: %w", err)
			}
		case <-p.wake:
		}
	}
}

// upgrade dials the peer and asks for frames. The connection ends with ctx.
func (p *peer) upgrade(ctx context.Context, cut context.CancelFunc) (net.Conn, *bufio.Reader, error) {
	p.mu.Lock()
	p.cut = cut
	address := p.address
	p.mu.Unlock()
	dialing, cancel := context.WithTimeout(ctx, silence)
	defer cancel()
	conn, err := p.dialer(tlsnet.HTTP1)(dialing, "tcp", address)
	if err != nil {
		return nil, nil, fmt.Errorf("dial: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	r, err := p.negotiate(conn, address)
	if err != nil {
		_ = conn.Close()
		return nil, nil, err
	}
	return conn, r, nil
}

func (p *peer) negotiate(conn net.Conn, address string) (*bufio.Reader, error) {
	if err := conn.SetDeadline(time.Now().Add(silence)); err != nil {
		return nil, err
	}
	r := bufio.NewReader(conn)
	resp, err := callnet.AskUpgrade(conn, r, "http://"+address+framesPath, framesProtocol, http.Header{
		fromHeader: {string(p.net.cfg.Self)}, toHeader: {string(p.id)}, advertiseHeader: {p.net.cfg.Advertise},
		clusterHeader: {p.net.clusterID()}, clientAuthHeader: {string(p.net.clientAuth())},
		memberHeader: {p.net.isMember(p.id, address)},
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoResponse, err)
	}
	if resp.StatusCode != http.StatusSwitchingProtocols || resp.Header.Get("Upgrade") != framesProtocol {
		return nil, p.upgradeError(resp)
	}
	return r, conn.SetDeadline(time.Time{})
}

// pongs reads the peer's answers until there are none in time.
func pongs(conn net.Conn, r *bufio.Reader) error {
	for {
		if err := conn.SetReadDeadline(time.Now().Add(silence)); err != nil {
			return err
		}
		if _, err := r.ReadByte(); err != nil {
			return fmt.Errorf("the peer is not responding: %w", err)
		}
	}
}

// writeFrames writes the rest of a frame, and packets, with as few calls as the system
// allows, and lets go of them: their list is part of the queue's, which lives on while
// others wait in it.
func writeFrames(conn net.Conn, rest []byte, packets [][][]byte) error {
	defer clear(packets)
	heads := make([]byte, 0, headBytes*len(packets))
	out := net.Buffers{rest}
	for _, packet := range packets {
		at := len(heads)
		heads = binary.LittleEndian.AppendUint32(heads, uint32(length(packet)))
		out = append(append(out, heads[at:]), packet...)
	}
	if secure, ok := conn.(*tlsnet.Conn); ok {
		return secure.WriteBuffers(out)
	}
	_, err := out.WriteTo(conn)
	return err
}

func (p *peer) ping(conn net.Conn) error {
	_, err := conn.Write(binary.LittleEndian.AppendUint32(p.hold(), pingFrame))
	return err
}

// length is a packet's.
func length(packet [][]byte) (n int) {
	for _, part := range packet {
		n += len(part)
	}
	return n
}

// ServeHTTP takes a peer's frames.
func (r receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if !callnet.WantsUpgrade(w, req, framesProtocol, "cluster nodes") {
		return
	}
	from, err := r.authenticate(req.Context(), req.Header.Get(fromHeader), req.Header.Get(toHeader))
	if err == nil {
		err = r.net.checkCluster(from, req.Header)
	}
	if err == nil {
		err = r.net.checkClientAuth(req)
	}
	if err != nil {
		status := http.StatusForbidden
		if connect.CodeOf(err) == connect.CodeFailedPrecondition {
			status = http.StatusConflict
		}
		http.Error(w, err.Error(), status)
		return
	}
	if r.net.ctx.Err() != nil {
		http.Error(w, fmt.Sprintf("node %s is stopping", r.net.cfg.Self), http.StatusServiceUnavailable)
		return
	}
	r.net.setAdvertised(from, req.Header.Get(advertiseHeader))
	conn, err := callnet.AcceptUpgrade(w, framesProtocol)
	if err != nil {
		r.net.cfg.Log.Debug("a peer's connection was not upgraded", "peer", from, "cause", err)
		return
	}
	defer conn.Close()
	defer context.AfterFunc(r.net.ctx, func() { _ = conn.Close() })()
	defer r.net.cfg.Down(from)
	if err := r.readFrames(conn, from); err != nil {
		r.net.cfg.Log.Debug("peer connection ended", "peer", from, "cause", err)
	}
}

// readFrames hands packets over until the connection ends.
func (r receiver) readFrames(conn net.Conn, from model.NodeID) error {
	in := arriving{conn: conn, in: conn}
	if r.net.cfg.TLS.AllowsPlaintext() { // TLS has its own buffer
		in.in = bufio.NewReaderSize(conn, frameBufferBytes)
	}
	var head [headBytes]byte
	for {
		if err := conn.SetReadDeadline(time.Now().Add(silence)); err != nil {
			return err
		}
		if _, err := io.ReadFull(in.in, head[:]); err != nil {
			return err
		}
		size := binary.LittleEndian.Uint32(head[:])
		if size == pingFrame {
			if err := writePong(conn); err != nil {
				return err
			}
			continue
		}
		if size > readMaxBytes {
			return fmt.Errorf("a frame has %d bytes; at most %d are allowed", size, readMaxBytes)
		}
		packet := dirtmake.Bytes(int(size), int(size)) // not cleared, because the read fills it
		if err := in.read(packet); err != nil {
			return err
		}
		if r.net.ctx.Err() != nil {
			return r.net.ctx.Err()
		}
		r.net.cfg.Deliver(from, packet)
	}
}

// arriving lets the sender know that its packets arrive.
type arriving struct {
	conn  net.Conn
	in    io.Reader
	piece int // bytes since the last answer
}

func (a *arriving) read(packet []byte) error {
	for len(packet) > 0 {
		n := min(len(packet), pieceBytes-a.piece)
		if _, err := io.ReadFull(a.in, packet[:n]); err != nil {
			return err
		}
		packet = packet[n:]
		if a.piece += n; a.piece < pieceBytes {
			continue
		}
		a.piece = 0
		if err := errors.Join(writePong(a.conn), a.conn.SetReadDeadline(time.Now().Add(silence))); err != nil {
			return err
		}
	}
	return nil
}

func writePong(conn net.Conn) error {
	if err := conn.SetWriteDeadline(time.Now().Add(silence)); err != nil {
		return err
	}
	_, err := conn.Write([]byte{0})
	return err
}
