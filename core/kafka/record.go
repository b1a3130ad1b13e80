package kafka

import (
	"encoding/binary"
	"iter"
	"math/bits"

	"github.com/tapedeck/tapedeck/core/batch"
)

// record is a Kafka record. A nil key or value is null.
type record struct {
	key, value []byte
	timestamp  int64 // milliseconds
	// A record can have a million headers, so they stay in Kafka's encoding.
	encodedHeaders []byte
	headerCount    int
}

// header has a nil value if that is null.
type header struct{ name, value []byte }

func (r *record) headers() iter.Seq[header] {
	return func(yield func(header) bool) {
		d := recordDecoder{rest: r.encodedHeaders}
		for range r.headerCount {
			if !yield(d.header()) {
				return
			}
		}
	}
}

func addHeader[T string | []byte](r *record, name, value T, null bool) {
	r.encodedHeaders = appendField(appendField(r.encodedHeaders, name, false), value, null)
	r.headerCount++
}

// recordDecoder reads the records of one batch.
type recordDecoder struct {
	rest          []byte
	baseTimestamp int64
	headerCount   int // of all records so far
	malformed     bool
	padded        bool  // a varint is longer than it has to be
	maxTimestamp  int64 // of the records so far
	offsetDelta   int64 // of the last record
	allowsGaps    bool  // in the offsets, which only consumers see
}

func (d *recordDecoder) varint() int64 {
	v, n := binary.Varint(d.rest)
	if n <= 0 {
		d.malformed = true
		return 0
	}
	if n > 1 && d.rest[n-1] == 0 {
		d.padded = true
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

func (d *recordDecoder) header() header {
	name := d.take(d.varint())
	d.malformed = d.malformed || name == nil
	return header{name, d.take(d.varint())}
}

func (d *recordDecoder) next(index int, m *batch.Message) *Error {
	var r record
	length := d.varint()
	end := int64(len(d.rest)) - length
	d.take(1) // attributes, which Kafka does not use
	r.timestamp = d.baseTimestamp + d.varint()
	offsetDelta := d.varint()
	r.key = d.take(d.varint())
	r.value = d.take(d.varint())
	count := d.varint()
	headers := d.rest
	for i := int64(0); i < count && !d.malformed; i++ {
		d.header()
	}
	inOrder := offsetDelta == int64(index) || (d.allowsGaps && offsetDelta > d.offsetDelta)
	if d.malformed || count < 0 || !inOrder || end != int64(len(d.rest)) {
		return Errorf(InvalidRecord, "the encoding is invalid")
	}
	d.offsetDelta = offsetDelta
	if index == 0 || r.timestamp > d.maxTimestamp {
		d.maxTimestamp = r.timestamp
	}
	r.encodedHeaders, r.headerCount = headers[:len(headers)-len(d.rest)], int(count)
	d.headerCount += r.headerCount
	if d.headerCount > maxBatchHeaders {
		return Errorf(MessageTooLarge, "the batch has more than %d headers", maxBatchHeaders)
	}
	r.toMessage(m)
	return nil
}

func (r *record) append(dst []byte, offsetDelta, baseTimestamp int64) []byte {
	delta := r.timestamp - baseTimestamp
	length := 1 + varintSize(delta) + varintSize(offsetDelta) + fieldSize(len(r.key)) + fieldSize(len(r.value)) +
		varintSize(int64(r.headerCount)) + len(r.encodedHeaders)
	dst = append(binary.AppendVarint(dst, int64(length)), 0)
	dst = binary.AppendVarint(binary.AppendVarint(dst, delta), offsetDelta)
	dst = appendField(appendField(dst, r.key, r.key == nil), r.value, r.value == nil)
	dst = binary.AppendVarint(dst, int64(r.headerCount))
	return append(dst, r.encodedHeaders...)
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
