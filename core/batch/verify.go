package batch

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/tapedeck/tapedeck/core/model"
)

// ExpandedSize is the size of the batch without compression.
func (v View) ExpandedSize() int { return HeaderSize + TableEntry*int(v.Count()) + int(v.RawSize()) }

// rawBody returns the decompressed body. The lengths in the table add up to its length.
func (v View) rawBody(unpack Unpack) ([]byte, error) {
	if err := v.checkTable(); err != nil {
		return nil, err
	}
	return v.unpackBody(unpack)
}

var errTableExceedsBody = errors.New("the batch's table declares more bytes than its body has")

// unpackBody is rawBody without the check of the table, which takes time for every message.
func (v View) unpackBody(unpack Unpack) ([]byte, error) {
	c := v.Compression()
	if c == None {
		return v.Body(), nil
	}
	if unpack == nil {
		return nil, fmt.Errorf("batch uses compression %d, but no decompressor is configured", c)
	}
	body, err := unpack(c, v.Body(), int(v.RawSize()))
	if err != nil {
		return nil, fmt.Errorf("decompress batch: %w", err)
	}
	if len(body) != int(v.RawSize()) {
		return nil, fmt.Errorf("batch decompresses to %d bytes; its header says %d", len(body), v.RawSize())
	}
	return body, nil
}

// Verify returns an error if Messages would. It allocates only the decompressed body.
func (v View) Verify(unpack Unpack) error {
	_, err := v.VerifyTimes(unpack)
	return err
}

func (v View) verifiedBody(unpack Unpack) ([]byte, StampFlags, error) {
	body, err := v.rawBody(unpack)
	if err != nil {
		return nil, 0, err
	}
	var bound timeBound
	rest := body
	for i := range int(v.Count()) {
		_, size := v.Entry(i)
		c := cutter{rest[:size], true}
		for n := c.skipToAttributes(); n > 0 && c.ok; n-- {
			name := c.take(c.u16())
			value := c.take(c.u16())
			if string(name) == TombstoneAttribute && bytes.Contains(value, []byte(timeItem)) {
				bound.addItems(string(value))
			}
		}
		if !c.ok || len(c.b) != 0 {
			return nil, 0, fmt.Errorf("message %d of %d: its %d bytes are not a message", i, v.Count(), size)
		}
		bound.addEventTime(model.Wall(le.Uint64(rest)))
		rest = rest[size:]
	}
	return body, bound.flags(), nil
}

// skipToAttributes skips event time, key and payload, and returns the attribute count.
func (c *cutter) skipToAttributes() uint64 {
	c.take(8)
	c.take(c.u32())
	c.take(c.u32())
	return c.u16()
}

// ScanAttributes is Scan for the attributes of the messages from index first on.
func (v View) ScanAttributes(unpack Unpack, first int, visit func(i int, attributes []Attribute) bool) error {
	return v.Scan(unpack, max(first, 0), int(v.Count()), func(i int, m *Message) bool { return visit(i, m.Attributes) })
}
