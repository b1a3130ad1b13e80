// Package callnet carries unary calls of Connect services over connections of their
// own, which a client asks for with an HTTP upgrade: a second transport under the
// same generated clients and the same server, its interceptors included. A call by
// HTTP passes between three threads on either side and takes a fifth of a
// millisecond of processor time more, which is what most calls cost altogether.
//
// A connection has one call at a time, like HTTP/1.1's, so that a small answer never
// waits behind a large one; a client opens as many as it has calls under way. All
// numbers are in little-endian order:
//
//	request: length of what follows, 4 bytes | milliseconds the caller waits, 4; 0: for ever |
//	         length of the procedure, 1 | procedure | message
//	answer:  length of what follows, 4 bytes | 0: done, 1: failed, 1 byte | message, or google.rpc.Status
//
// Who gives a call up closes its connection.
package callnet

import (
	"encoding/binary"
	"fmt"
	"io"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
)

// Path is where a node takes the upgrade.
const Path = "/tapedeck.v1.PubSubService/Frames"

const (
	protocol = "tapedeck-calls/1"

	sizeBytes   = 4
	askBytes    = sizeBytes + 4 + 1 // of a request, before the procedure
	answerBytes = sizeBytes + 1     // of an answer, before the message

	done, failed = 0, 1

	readBytes = 16 << 10 // what a connection reads at once, at least
	keepBytes = 8 << 20  // buffers that are longer are not used again

	piecePatience = 30 * time.Second
)

// PieceBytes of an answer must be taken within half a minute: a reader that hangs, with
// its machine up, would keep the whole for good.
const PieceBytes = 256 << 10

// buffers are of frames that were written, or read and decoded.
// Large ones have their own pool, because steady small calls would keep them in memory for good.
var buffers, largeBuffers sync.Pool

func poolFor(size int) *sync.Pool {
	if size > 2*firstBytes {
		return &largeBuffers
	}
	return &buffers
}

// borrow gives an empty buffer with room for n bytes, for a frame that may grow to size.
func borrow(n, size int) *[]byte {
	b, ok := poolFor(size).Get().(*[]byte)
	if !ok {
		b = new([]byte)
	}
	if cap(*b) < n {
		*b = make([]byte, 0, max(n, 4<<10))
	}
	*b = (*b)[:0]
	return b
}

func giveBack(b *[]byte) {
	if cap(*b) <= keepBytes {
		poolFor(cap(*b)).Put(b)
	}
}

// frame is msg behind a head that begins with room for the frame's length.
func frame(head []byte, msg any) (*[]byte, error) {
	m, ok := msg.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", msg)
	}
	size := len(head) + proto.Size(m)
	b := borrow(size, size)
	out, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(append(*b, head...), m)
	if err != nil {
		giveBack(b)
		return nil, err
	}
	binary.LittleEndian.PutUint32(out, uint32(len(out)-sizeBytes))
	*b = out
	return b, nil
}

func decode(b []byte, msg any) error {
	m, ok := msg.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", msg)
	}
	return proto.Unmarshal(b, m)
}

// Writer is a connection, or an HTTP response and who controls it.
type Writer interface {
	io.Writer
	SetWriteDeadline(t time.Time) error
}

// WritePatiently writes p in pieces, each with a time of its own. What knows no
// deadlines is written all the same.
func WritePatiently(w Writer, p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		_ = w.SetWriteDeadline(time.Now().Add(piecePatience))
		n := 0
		n, err = w.Write(p[written:min(len(p), written+PieceBytes)])
		written += n
	}
	if err == nil {
		_ = w.SetWriteDeadline(time.Time{})
	}
	return written, err
}
