package kafkaapi

import (
	"context"
	"errors"
	"io"
	"reflect"
	"time"

	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

const (
	// readBufferBytes is the size of a connection's buffer. A request is charged once it is complete or fills that.
	readBufferBytes = 4 << 10
	// A request's buffer is at most bufferGrowth times as large as the part that has arrived.
	bufferGrowth = 4
)

// bodyReader reads and decodes one request, and charges the memory for each stage before it is allocated.
type bodyReader struct {
	*request
	deadline    time.Time
	decodeBytes int // the charge while the request is decoded, beyond its size
}

// readBody sets the body of r. It returns false when the connection must end.
func (c *conn) readBody(r *request, loginDeadline time.Time) bool {
	control := c.server.node.Control
	if r.api.open {
		r.memory = control.Logins.Hold(engine.ClientOf(c.base))
	} else {
		r.memory = control.Requests.Hold(engine.ClientOf(c.session))
	}
	r.hold(r.memory.Release)

	b := bodyReader{request: r, deadline: loginDeadline,
		decodeBytes: min(r.header.decodeBound(r.api), control.Requests.Largest()-r.header.size)}
	if !c.awaitsLogin() {
		b.deadline = time.Now().Add(admission.BodyTimeout)
	}
	data, ok := b.read()
	return ok && b.decode(data)
}

// read returns the encoded request. The size in its header reserves nothing, because the rest may never come.
func (b *bodyReader) read() (data []byte, ok bool) {
	c, size := b.conn, b.header.size
	if mustWait := c.reader.Buffered() < size; mustWait && !c.readUntil(b.deadline) {
		return nil, false
	}
	if _, err := c.reader.Peek(min(size, readBufferBytes)); err != nil {
		return nil, false
	}
	// Clients without a credential can fill the budget for logins, but cannot keep out those of the usual size.
	free := b.api.open && size <= readBufferBytes
	for len(data) < size {
		next := size
		for next > bufferGrowth*max(len(data), readBufferBytes) {
			next = (next + bufferGrowth - 1) / bufferGrowth
		}
		if !free && !b.reserve(next-len(data), size-len(data)+b.decodeBytes) {
			return nil, false
		}
		grown := make([]byte, next)
		arrived := copy(grown, data)
		data = grown
		if _, err := io.ReadFull(c.reader, data[arrived:]); err != nil {
			return nil, false
		}
	}
	return data, true
}

// reserve is Hold.Await for the request's memory. The wait does not count against the client's time to send.
func (b *bodyReader) reserve(bytes, need int) bool {
	c := b.conn
	if b.memory.TakeInTurn(bytes, need) {
		return true
	}
	began := time.Now()
	ctx := c.reading
	if c.session == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, b.deadline)
		defer cancel()
	}
	if !b.memory.Await(ctx, bytes, need) {
		if c.reading.Err() == nil {
			c.refuse("unavailable", errors.New("too many logins are in progress"))
		}
		return false
	}
	if c.session != nil {
		b.deadline = b.deadline.Add(time.Since(began))
	}
	return c.readUntil(b.deadline)
}

// decode sets the request's body, and reduces its charge to what it keeps while it is served.
func (b *bodyReader) decode(data []byte) bool {
	h := b.header
	entries, err := h.produceEntries(data)
	if err != nil {
		return b.conn.refuse("invalid", err)
	}
	// read could not leave room for a Produce request's entries. To wait for it could deadlock, so they may
	// exceed the client's share, for one request at a time.
	overhead := b.decodeBytes + entries*admission.ListEntryBytes
	if overhead > 0 && !b.reserve(overhead, b.decodeBytes) {
		return false
	}
	b.body, b.clientID, err = h.decode(b.api, data)
	if err != nil {
		return b.conn.refuse("invalid", err)
	}
	if b.decodeBytes > 0 {
		// Strings are copies, so the bytes can count twice.
		b.memory.Trim(2*h.size + countEntries(reflect.ValueOf(b.body).Elem())*admission.ListEntryBytes)
	}
	return true
}

// countEntries returns the number of array elements and tagged fields at any depth of a decoded request, except bytes.
func countEntries(v reflect.Value) (entries int) {
	switch v.Kind() {
	case reflect.Map:
		entries = v.Len()
	case reflect.Pointer:
		entries = countEntries(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			entries += countEntries(v.Field(i))
		}
	case reflect.Slice:
		element := v.Type().Elem().Kind()
		if element != reflect.Uint8 {
			entries = v.Len()
		}
		for i := 0; element == reflect.Struct && i < v.Len(); i++ {
			entries += countEntries(v.Index(i))
		}
	default:
	}
	return entries
}
