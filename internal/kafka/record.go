package kafka

import (
	"encoding/binary"
	"math/bits"

	"github.com/tapedeck/tapedeck/core/batch"
)

// maxRecordHeaders bounds the work per record. More would not fit into the attributes.
const maxRecordHeaders = 1024

// record is a Kafka record. A nil key or value is null.
type record struct {
	key, value []byte
	timestamp  int64 // milliseconds
	headers    []header
}

type header struct {
	name, value string
	null        bool
}

// recordDecoder reads the records of one batch.
type recordDecoder struct {
	rest          []byte
	baseTimestamp int64
	headerCount   int // of all records so far
	malformed     bool
	record        record // reused
}

func (d *recordDecoder) varint() int64 {
	v, n := binary.Varint(d.rest)
	if n <= 0 {
		d.malformed = true
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *recordDecoder) take(n int64) []byte {
	if n < 0 || n > int64(len(d.rest)) {
		d.malformed = d.malformed || n != -1
		return nil
	}
	field := d.rest[:n:n]
	d.rest = d.rest[n:]
	return field
}

func (d *recordDecoder) next(index int, m *batch.Message) *Error {
	r, length := &d.record, d.varint()
	end := int64(len(d.rest)) - length
	d.take(1) // attributes, which Kafka does not use
	r.timestamp = d.baseTimestamp + d.varint()
	offsetDelta := d.varint()
	r.key = d.take(d.varint())
	r.value = d.take(d.varint())
	count := d.varint()
	if d.headerCount += int(count); count > maxRecordHeaders || d.headerCount > maxBatchHeaders {
		return Errorf(MessageTooLarge, "too many headers; the limits are %d per record and %d per batch",
			maxRecordHeaders, maxBatchHeaders)
	}
	r.headers = r.headers[:0]
	for i := int64(0); i < count && !d.malformed; i++ {
		name := d.take(d.varint())
		value := d.take(d.varint())
		d.malformed = d.malformed || name == nil
		r.headers = append(r.headers, header{string(name), string(value), value == nil})
	}
	if d.malformed || count < 0 || offsetDelta != int64(index) || end != int64(len(d.rest)) {
		return Errorf(InvalidRecord, "the encoding is invalid")
	}
	return r.toMessage(m)
}

func (r *record) append(dst []byte, index int, baseTimestamp int64) []byte {
	delta := r.timestamp - baseTimestamp
	length := 1 + varintSize(delta) + varintSize(int64(index)) + fieldSize(len(r.key)) + fieldSize(len(r.value)) +
		varintSize(int64(len(r.headers)))
	for _, h := range r.headers {
		length += fieldSize(len(h.name)) + fieldSize(len(h.value))
	}
	dst = append(binary.AppendVarint(dst, int64(length)), 0)
	dst = binary.AppendVarint(binary.AppendVarint(dst, delta), int64(index))
	dst = appendField(appendField(dst, r.key, r.key == nil), r.value, r.value == nil)
	dst = binary.AppendVarint(dst, int64(len(r.headers)))
	for _, h := range r.headers {
		dst = appendField(appendField(dst, h.name, false), h.value, h.null)
	}
	return dst
}

func appendField[T string | []byte](dst []byte, field T, null bool) []byte {
	if null {
		return binary.AppendVarint(dst, -1)
	}
	return append(binary.AppendVarint(dst, int64(len(field))), field...)
}

// fieldSize also holds for a null field, because -1 and 0 both take one byte.
func fieldSize(length int) int { return varintSize(int64(length)) + length }

func varintSize(v int64) int { return (bits.Len64(uint64(v<<1^v>>63)|1) + 6) / 7 }
