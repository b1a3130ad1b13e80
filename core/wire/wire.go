// Package wire is the codec of everything the core writes itself: commands in
// raft logs, snapshots, packets between shards.
//
// One method per type describes its fields in order and serves both
// directions: a Codec either appends to Buf or consumes it. Integers are
// unsigned varints (signed ones zig-zag), strings and bytes are
// length-prefixed, all in a fixed order, so equal values give equal bytes.
// A decoder never panics and never allocates more than its input's length.
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"
	"time"
)

// ErrShort is the cause when input ends inside a field.
var ErrShort = errors.New("input ends inside a field")

// ErrNewer is the cause when input is intact, but in a format that only a later release can read.
var ErrNewer = errors.New("needs a newer release")

// Codec encodes into Buf, or decodes from it when Decoding.
type Codec struct {
	Buf      []byte
	Decoding bool
	Err      error

	// Split, if not 0, leaves byte fields of that length or more where they are while
	// encoding: what was encoded is then Pieces, and Buf holds but what lies between them.
	Split  int
	pieces Pieces // of Buf[:cut] and the large fields so far
	cut    int
	large  int // bytes of the large fields so far
}

// SplitBytes is Split of most codecs: below it a copy costs less than one piece more.
const SplitBytes = 4 << 10

// NewSplit is a codec that encodes with Split set. It begins with room for the
// bytes of a small packet and for its only piece: one allocation serves most.
func NewSplit() Codec {
	var room struct {
		buf    [192]byte
		pieces [1][]byte
	}
	return Codec{Split: SplitBytes, Buf: room.buf[:0], pieces: room.pieces[:0]}
}

// Pieces are bytes in parts that follow each other. Neither who made them nor
// who has them may change any.
type Pieces [][]byte

// Len is the number of bytes.
func (p Pieces) Len() (n int) {
	for _, b := range p {
		n += len(b)
	}
	return n
}

// Join is all of the bytes, copied only if there is more than one part.
func (p Pieces) Join() []byte {
	if len(p) == 1 {
		return p[0]
	}
	return slices.Concat(p...)
}

// Len is the number of bytes encoded so far, or left to decode.
func (c *Codec) Len() int { return len(c.Buf) + c.large }

// Pieces is what was encoded. The codec must not be used any more.
func (c *Codec) Pieces() Pieces {
	if len(c.Buf) > c.cut {
		c.pieces = append(c.pieces, c.Buf[c.cut:])
	}
	return c.pieces
}

const sealBytes = 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Sealed is Pieces with a CRC-32C of all of them at the end, in little-endian
// order, which Unseal takes off. The codec must not be used any more.
func (c *Codec) Sealed() Pieces {
	sum := uint32(0)
	for _, b := range c.pieces {
		sum = crc32.Update(sum, castagnoli, b)
	}
	sum = crc32.Update(sum, castagnoli, c.Buf[c.cut:])
	c.Buf = binary.LittleEndian.AppendUint32(c.Buf, sum)
	return c.Pieces()
}

// Unseal returns what was sealed; false: it is not what it was.
func Unseal(buf []byte) ([]byte, bool) {
	n := len(buf) - sealBytes
	if n < 0 || crc32.Checksum(buf[:n], castagnoli) != binary.LittleEndian.Uint32(buf[n:]) {
		return nil, false
	}
	return buf[:n], true
}

// Coder is a type that describes its own fields.
type Coder interface{ Code(c *Codec) }

// Encode returns v's bytes.
func Encode(v Coder) []byte {
	const typicalBytes = 64
	return Append(make([]byte, 0, typicalBytes), v)
}

// Append appends v's bytes to buf.
func Append(buf []byte, v Coder) []byte {
	c := Codec{Buf: buf}
	v.Code(&c)
	return c.Buf
}

// Decode fills v from buf. Bytes fields alias buf. Left-over input is an error.
func Decode(buf []byte, v Coder) error {
	c := Codec{Buf: buf, Decoding: true}
	v.Code(&c)
	if c.Err == nil && len(c.Buf) != 0 {
		c.Err = fmt.Errorf("%d trailing bytes", len(c.Buf))
	}
	if c.Err != nil && !errors.Is(c.Err, ErrNewer) {
		return fmt.Errorf("decode %T: %w", v, c.Err)
	}
	return c.Err
}

// Reserve makes room for n bytes more, so that encoding large fields one after
// the other does not copy the ones before again and again.
func (c *Codec) Reserve(n int) {
	if !c.Decoding {
		c.Buf = slices.Grow(c.Buf, n)
	}
}

// Fail records the first error; later fields decode as zero.
func (c *Codec) Fail(err error) {
	if c.Err == nil {
		c.Err = err
		c.Buf = nil
	}
}

func (c *Codec) uvarint() uint64 {
	if len(c.Buf) > 0 && c.Buf[0] < 0x80 { // most are small; after an error Buf is empty
		v := uint64(c.Buf[0])
		c.Buf = c.Buf[1:]
		return v
	}
	if c.Err != nil {
		return 0
	}
	v, n := uvarint(c.Buf)
	if n <= 0 {
		c.Fail(ErrShort)
		return 0
	}
	c.Buf = c.Buf[n:]
	return v
}

// uvarint is binary.Uvarint without a loop over the bytes: ids are random, so most
// that are not small take nine or ten.
func uvarint(b []byte) (v uint64, n int) {
	if len(b) < binary.MaxVarintLen64 {
		return binary.Uvarint(b)
	}
	const more = 0x8080808080808080 // the bit of a byte that says that another follows
	w := binary.LittleEndian.Uint64(b)
	n = 8
	if last := ^w & more; last != 0 {
		n = bits.TrailingZeros64(last)/8 + 1
		w &= ^uint64(0) >> (64 - 8*n)
	}
	w &^= more
	w = w&0x007f007f007f007f | w&0x7f007f007f007f00>>1
	w = w&0x00003fff00003fff | w&0x3fff00003fff0000>>2
	w = w&0x000000000fffffff | w&0x0fffffff00000000>>4
	if n < 8 || b[7] < 0x80 {
		return w, n
	}
	if w |= uint64(b[8]&0x7f) << 56; b[8] < 0x80 {
		return w, 9
	}
	if b[9] > 1 { // more than 64 bits
		return binary.Uvarint(b)
	}
	return w | uint64(b[9])<<63, 10
}

// Uint codes any unsigned integer type as a varint.
func Uint[T ~uint64 | ~uint32 | ~uint16 | ~uint8](c *Codec, v *T) {
	if c.Decoding {
		u := c.uvarint()
		if *v = T(u); uint64(*v) != u {
			c.Fail(fmt.Errorf("integer %d does not fit its field", u))
		}
		return
	}
	if *v < 0x80 {
		c.Buf = append(c.Buf, byte(*v))
		return
	}
	c.Buf = binary.AppendUvarint(c.Buf, uint64(*v))
}

// Int codes any signed integer type as a zig-zag varint.
func Int[T ~int64 | ~int32 | ~int](c *Codec, v *T) {
	if c.Decoding {
		u := c.uvarint()
		i := int64(u>>1) ^ -int64(u&1)
		if *v = T(i); int64(*v) != i {
			c.Fail(fmt.Errorf("integer %d does not fit its field", i))
		}
		return
	}
	s := int64(*v)
	c.Buf = binary.AppendUvarint(c.Buf, uint64(s<<1)^uint64(s>>63))
}

// Duration codes a time.Duration.
func (c *Codec) Duration(v *time.Duration) { Int(c, v) }

// Bool codes a bool as one byte, 0 or 1.
func (c *Codec) Bool(v *bool) {
	var b uint8
	if *v {
		b = 1
	}
	Uint(c, &b)
	if c.Decoding {
		if b > 1 {
			c.Fail(fmt.Errorf("bool is %d", b))
		}
		*v = b == 1
	}
}

// Bytes codes a byte slice. Decoding, it aliases the input; empty decodes as nil.
func (c *Codec) Bytes(v *[]byte) {
	if !c.Decoding {
		c.Buf = binary.AppendUvarint(c.Buf, uint64(len(*v)))
		c.put(*v)
		return
	}
	n := c.uvarint()
	if n > uint64(len(c.Buf)) {
		c.Fail(ErrShort)
		return
	}
	*v = nil
	if n > 0 {
		*v = c.Buf[:n:n]
		c.Buf = c.Buf[n:]
	}
}

// Concat encodes pieces as Bytes would encode their concatenation.
func (c *Codec) Concat(p Pieces) {
	c.Buf = binary.AppendUvarint(c.Buf, uint64(p.Len()))
	for _, b := range p {
		c.put(b)
	}
}

// Share adds bytes that are encoded already and never change. With Split set, Pieces refers to them.
func (c *Codec) Share(b []byte) {
	if c.Split > 0 {
		c.refer(b)
		return
	}
	c.Buf = append(c.Buf, b...)
}

// EncodeShared returns v's bytes without copying those that it passes to Share. All others are copied, so v may
// change afterwards.
func EncodeShared(buf []byte, v Coder) Pieces {
	c := Codec{Buf: buf, Split: math.MaxInt}
	v.Code(&c)
	return c.Pieces()
}

func (c *Codec) refer(b []byte) {
	c.pieces = append(c.pieces, c.Buf[c.cut:len(c.Buf):len(c.Buf)], b)
	c.cut, c.large = len(c.Buf), c.large+len(b)
}

func (c *Codec) put(b []byte) {
	if c.Split > 0 && len(b) >= c.Split {
		c.refer(b)
		return
	}
	c.Buf = append(c.Buf, b...)
}

// String codes any string type.
func String[T ~string](c *Codec, v *T) {
	if !c.Decoding {
		c.Buf = binary.AppendUvarint(c.Buf, uint64(len(*v)))
		c.Buf = append(c.Buf, *v...)
		return
	}
	var b []byte
	c.Bytes(&b)
	*v = T(b)
}

// Slice codes a slice by a function of each element. Every element must take
// at least one byte, which bounds what a decoder allocates.
func Slice[T any](c *Codec, v *[]T, each func(*Codec, *T)) {
	n := uint64(len(*v))
	Uint(c, &n)
	if c.Decoding {
		*v = nil
		if n > uint64(len(c.Buf)) {
			c.Fail(ErrShort)
		}
		if n == 0 || c.Err != nil {
			return
		}
		*v = make([]T, 0, min(n, 4096))
		for i := range n {
			var zero T
			*v = append(*v, zero)
			each(c, &(*v)[i]) // in place: a variable would escape to the heap
			if c.Err != nil {
				*v = nil
				return
			}
		}
		return
	}
	for i := range *v {
		each(c, &(*v)[i])
	}
}

// VersionFrom codes a leading version byte: want, or when reading any from oldest on. It
// returns the one that was read.
func (c *Codec) VersionFrom(oldest, want uint8) uint8 {
	v := want
	Uint(c, &v)
	switch {
	case !c.Decoding || c.Err != nil:
	case v > want:
		c.Fail(fmt.Errorf("format version %d %w; this release reads up to version %d", v, ErrNewer, want))
	case v < oldest:
		c.Fail(fmt.Errorf("version %d; this build reads versions %d to %d", v, oldest, want))
	}
	return v
}

// Version codes a leading version byte and refuses any other than want.
func (c *Codec) Version(want uint8) { c.VersionFrom(want, want) }
