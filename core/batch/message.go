package batch

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/core/model"
)

// Attribute is one name and value of a message.
type Attribute struct{ Name, Value string }

// Message is what a publisher sends.
type Message struct {
	Key, Payload []byte
	Attributes   []Attribute // encoded sorted by name
	EventTime    model.Wall  // 0: none
	// IsCopy publishes the message with its ID, but without deduplication. It is not encoded.
	IsCopy bool
}

// Size is the message's encoded length in bytes, before compression.
func (m *Message) Size() int {
	n := 8 + 4 + len(m.Key) + 4 + len(m.Payload) + 2
	for i := range m.Attributes {
		n += 4 + len(m.Attributes[i].Name) + len(m.Attributes[i].Value)
	}
	return n
}

// Options are a new batch's header fields.
type Options struct {
	Producer    model.ProducerID
	Epoch       model.Epoch
	Sequence    model.Sequence
	MapVersion  uint32
	Compression Compression
	Pack        func(dst, raw []byte) []byte // appends the packed body; needed with Compression. Kafka's gets no raw
	Buffer      []byte                       // holds the batch if its capacity suffices
}

// Encode builds an unstamped batch of at least one message. The messages must be
// within the limits (Check).
func Encode(msgs []Message, o Options) View {
	raw := 0
	for i := range msgs {
		raw += msgs[i].Size()
	}
	head := HeaderSize + TableEntry*len(msgs)
	room := head + raw
	if o.Compression == Kafka {
		room = head
	}
	if cap(o.Buffer) < room {
		o.Buffer = make([]byte, room)
	}
	v := View(o.Buffer[:head]) // every byte is overwritten
	le.PutUint32(v, Magic)
	le.PutUint16(v[40:], version)
	le.PutUint16(v[42:], uint16(o.Compression))
	le.PutUint32(v[44:], uint32(len(msgs)))
	le.PutUint64(v[48:], uint64(o.Producer))
	le.PutUint64(v[56:], uint64(o.Epoch))
	le.PutUint64(v[64:], uint64(o.Sequence))
	le.PutUint32(v[72:], o.MapVersion)
	le.PutUint32(v[76:], uint32(raw))
	for i := range msgs {
		at := v[HeaderSize+TableEntry*i:]
		le.PutUint32(at, uint32(KeyHash(msgs[i].Key)>>32))
		le.PutUint32(at[4:], uint32(msgs[i].Size()))
	}
	switch o.Compression {
	case None:
		for i := range msgs {
			v = AppendMessage(v, &msgs[i])
		}
	case Kafka:
		v = o.Pack(v, nil)
	default:
		body := make([]byte, 0, raw)
		for i := range msgs {
			body = AppendMessage(body, &msgs[i])
		}
		v = o.Pack(v, body)
	}
	v.seal()
	v.Stamp(0, 0)
	return v
}

// AppendMessage appends a message as it is in an uncompressed body.
func AppendMessage(b []byte, m *Message) []byte {
	b = le.AppendUint64(b, uint64(m.EventTime))
	b = le.AppendUint32(b, uint32(len(m.Key)))
	b = append(b, m.Key...)
	b = le.AppendUint32(b, uint32(len(m.Payload)))
	b = append(b, m.Payload...)
	attrs := m.Attributes
	if !slices.IsSortedFunc(attrs, byName) {
		attrs = slices.Clone(attrs)
		slices.SortFunc(attrs, byName)
	}
	b = le.AppendUint16(b, uint16(len(attrs)))
	for _, a := range attrs {
		b = le.AppendUint16(b, uint16(len(a.Name)))
		b = append(b, a.Name...)
		b = le.AppendUint16(b, uint16(len(a.Value)))
		b = append(b, a.Value...)
	}
	return b
}

func byName(a, b Attribute) int {
	switch {
	case a.Name < b.Name:
		return -1
	case a.Name > b.Name:
		return 1
	}
	return 0
}

// Unpack returns the raw body of a packed one of the given raw size.
type Unpack func(c Compression, packed []byte, rawSize int) ([]byte, error)

// Messages decodes all messages; they alias the batch, or what unpack returned.
// unpack may be nil if the batch is not packed.
func (v View) Messages(unpack Unpack) ([]Message, error) { return v.MessagesInto(nil, unpack) }

// MessagesInto is Messages, and reuses buf for the result if it is large enough.
func (v View) MessagesInto(buf []Message, unpack Unpack) ([]Message, error) {
	body, err := v.rawBody(unpack)
	if err != nil {
		return nil, err
	}
	out := append(buf[:0], make([]Message, v.Count())...)
	for i := range out {
		_, n := v.Entry(i)
		if err := decodeMessage(body[:n:n], &out[i]); err != nil {
			return nil, fmt.Errorf("message %d of %d: %w", i, len(out), err)
		}
		body = body[n:]
	}
	return out, nil
}

// cutter takes fields off the front of a message; ok turns false at a short one.
type cutter struct {
	b  []byte
	ok bool
}

func (c *cutter) take(n uint64) []byte {
	if !c.ok || n > uint64(len(c.b)) {
		c.ok = false
		return nil
	}
	f := c.b[:n:n]
	c.b = c.b[n:]
	return f
}

func (c *cutter) u16() uint64 {
	if f := c.take(2); c.ok {
		return uint64(le.Uint16(f))
	}
	return 0
}

func (c *cutter) u32() uint64 {
	if f := c.take(4); c.ok {
		return uint64(le.Uint32(f))
	}
	return 0
}

func decodeMessage(b []byte, m *Message) error {
	c := cutter{b, true}
	if f := c.take(8); c.ok {
		m.EventTime = model.Wall(le.Uint64(f))
	}
	m.Key = c.take(c.u32())
	m.Payload = c.take(c.u32())
	n := c.u16()
	if n > 0 && c.ok && n <= uint64(len(c.b))/4 {
		if uint64(cap(m.Attributes)) < n { // Scan passes the slice of the previous message
			m.Attributes = make([]Attribute, n)
		}
		m.Attributes = m.Attributes[:n]
		for i := range m.Attributes {
			m.Attributes[i] = Attribute{string(c.take(c.u16())), string(c.take(c.u16()))}
		}
	} else if n > 0 {
		c.ok = false
	}
	if !c.ok || len(c.b) != 0 {
		return fmt.Errorf("invalid message encoding (%d bytes)", len(b))
	}
	return nil
}

// Check holds a message to the limits; field is the prefix of the field named
// in the error, such as "messages[3]".
func (m *Message) Check(field string, maxBytes int) *model.Error {
	if len(m.Key) > model.MaxKeyBytes && !m.hasKafkaParts() {
		return model.Invalid(field+".key", "has %d bytes; at most %d are allowed", len(m.Key), model.MaxKeyBytes)
	}
	limit := model.AttributeLimit(maxBytes)
	if len(m.Attributes) > limit && len(m.Attributes) > limit+m.kafkaParts() {
		return model.Invalid(field+".attributes", "has %d; at most %d are allowed", len(m.Attributes), limit)
	}
	if err := m.checkSize(field, maxBytes); err != nil {
		return err
	}
	for _, a := range m.Attributes {
		if !utf8.ValidString(a.Name) || !utf8.ValidString(a.Value) {
			return model.Invalid(field+".attributes", "%.40q is not UTF-8; put binary data in the payload", a.Name+"="+a.Value)
		}
		if len(a.Name) == 0 || len(a.Name) > 256 || len(a.Value) > 1<<15 {
			return model.Invalid(field+".attributes",
				"%.40q: a name must have 1 to 256 bytes, and a value at most %d", a.Name, 1<<15)
		}
	}
	return nil
}
