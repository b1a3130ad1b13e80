package kafkacodec

import "encoding/binary"

// cursor takes fields off the front of its input. After a field that is too short, all are empty.
type cursor struct {
	rest  []byte
	short bool
}

func (c *cursor) more() bool { return len(c.rest) > 0 }

// atEnd reports whether the fields have used exactly the input.
func (c *cursor) atEnd() bool { return !c.short && !c.more() }

func (c *cursor) take(n int) []byte {
	if n < 0 || n > len(c.rest) {
		c.rest, c.short = nil, true
		return nil
	}
	field := c.rest[:n]
	c.rest = c.rest[n:]
	return field
}

// number takes a little-endian number of n bytes.
func (c *cursor) number(n int) (v uint64) {
	for i, b := range c.take(n) {
		v |= uint64(b) << (8 * i)
	}
	return v
}

func (c *cursor) xerialBlock() []byte {
	length := c.take(4)
	if c.short {
		return nil
	}
	return c.take(int(binary.BigEndian.Uint32(length)))
}
