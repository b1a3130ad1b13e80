// Package batch is the codec of batches: the unit a producer sends, a raft
// entry carries, a segment stores and a consumer receives, the same bytes all
// the way. The broker verifies the body once, at publish, and cuts a batch
// (Slicer) only for a response that holds part of it.
//
// Layout, little-endian. The stamp is written by the leader, in place; the rest
// is the producer's and never changes.
//
//	 0 magic      u32  "TDB1"
//	 4 stampCRC   u32  crc32c of [8,32)
//	 8 base       u64  offset of the first message
//	16 appendTime i64  nanoseconds since the Unix epoch
//	24 stampFlags u64  bit 0 stamped by a leader, bit 1 start, bit 2 untrusted time, bit 3 verified,
//	                   bit 4 has a timestamp bound, bit 5 the append time counts toward it,
//	                   bit 6 the append time replaces all timestamps, bit 7 a gap, bit 8 has IDs,
//	                   bits 16-63 the bound in ms
//	32 crc        u32  crc32c of [36,size)
//	36 size       u32  bytes of the whole batch, stamp included
//	40 version    u16  1
//	42 flags      u16  bits 0-3 compression: 0 none, 1 zstd, 2 s2, 3 Kafka
//	44 count      u32  messages, at least 1
//	48 producer   u64  0: none
//	56 epoch      u64
//	64 sequence   u64  of the first message
//	72 mapVersion u32  partition-count version the key was split by; 0: partition named
//	76 rawSize    u32  bytes of the body before compression
//	80 table      count × (keyHash u32, rawLength u32)
//	.. body       the messages, one after the other, compressed as a whole
//
// A message in the body: event time i64 (nanoseconds, 0 = none), key, payload
// (each u32 length + bytes), attribute count u16, then per attribute two u16
// length + bytes strings, sorted by name.
package batch

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Sizes and marks of the layout.
const (
	Magic      = 0x31424454
	HeaderSize = 80
	StampSize  = 32
	TableEntry = 8 // bytes per message behind the header, before the body
	version    = 1
	// maxRawSize bounds what a packed body may unpack to: a few bytes must not
	// fill a consumer's memory.
	maxRawSize = 64 << 20
	// Overhead is what an encoded message without key, payload and attributes takes.
	// Limits leave it out: they are about what a publisher sends.
	Overhead = 18
)

// Compression says how a batch's body is packed.
type Compression uint16

// Known compressions.
const (
	None Compression = 0
	Zstd Compression = 1
	S2   Compression = 2
	// Kafka is the compressed batch of a Kafka producer, from cluster version 4 on. Package core/kafka defines
	// the body. Only a Kafka listener stores it, and only clients that ask for it receive it.
	Kafka Compression = 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var le = binary.LittleEndian

// KeyHash tells keys apart: xxh64 with seed 0, in every topic. The batch table carries its upper 32 bits.
func KeyHash(key []byte) uint64 { return xxhash.Sum64(key) }

// View reads a batch in place. It stays valid as long as its bytes do.
type View []byte

// Parse checks the layout, the table and both checksums and returns a view of
// exactly the first batch of buf.
func Parse(buf []byte) (View, error) {
	v, err := ParseHeader(buf)
	if err != nil {
		return nil, err
	}
	if got := crc32.Checksum(v[36:], castagnoli); got != le.Uint32(v[32:]) {
		return nil, fmt.Errorf("batch checksum mismatch: stored %08x, computed %08x", le.Uint32(v[32:]), got)
	}
	if got := crc32.Checksum(v[8:StampSize], castagnoli); got != le.Uint32(v[4:]) {
		return nil, fmt.Errorf("batch stamp checksum mismatch: stored %08x, computed %08x", le.Uint32(v[4:]), got)
	}
	if err := v.checkTable(); err != nil {
		return nil, err
	}
	return v, nil
}

// checkTable holds what the producer said of the body against itself, so that
// whoever unpacks it knows how much to expect.
func (v View) checkTable() error {
	if flags := le.Uint16(v[42:]); flags > uint16(Kafka) {
		return fmt.Errorf("batch has unsupported flags %#x; this build supports compression types up to %d", flags, Kafka)
	}
	raw := v.RawSize()
	if raw > maxRawSize {
		return fmt.Errorf("batch decompresses to %d bytes; at most %d are allowed", raw, maxRawSize)
	}
	if v.Compression() == None && int(raw) != len(v.Body()) {
		return fmt.Errorf("batch declares a body of %d bytes but has %d", raw, len(v.Body()))
	}
	sum := uint64(0)
	for i := range int(v.Count()) {
		_, n := v.Entry(i)
		if n < Overhead {
			return fmt.Errorf("message %d declares %d bytes; the minimum is %d", i, n, Overhead)
		}
		sum += uint64(n)
	}
	if sum != uint64(raw) {
		return fmt.Errorf("messages add up to %d bytes, but the batch declares %d", sum, raw)
	}
	return nil
}

// ParseHeader checks sizes only: for bytes whose checksum was checked before.
func ParseHeader(buf []byte) (View, error) {
	if len(buf) < HeaderSize {
		return nil, fmt.Errorf("batch has %d bytes; a header needs %d", len(buf), HeaderSize)
	}
	if m := le.Uint32(buf); m != Magic {
		return nil, fmt.Errorf("batch starts with %08x, not %08x", m, uint32(Magic))
	}
	size, count := uint64(le.Uint32(buf[36:])), uint64(le.Uint32(buf[44:]))
	if got := le.Uint16(buf[40:]); got != version {
		if got > version && size >= HeaderSize && size <= uint64(len(buf)) &&
			crc32.Checksum(buf[36:size], castagnoli) == le.Uint32(buf[32:]) {
			return nil, fmt.Errorf("batch version %d %w", got, wire.ErrNewer)
		}
		return nil, fmt.Errorf("batch version is %d; this build reads %d", got, version)
	}
	if count == 0 || size > uint64(len(buf)) || HeaderSize+count*TableEntry > size {
		return nil, fmt.Errorf("batch of %d messages declares %d bytes but has %d", count, size, len(buf))
	}
	return View(buf[:size:size]), nil
}

// Base is the first message's offset; meaningful once stamped.
func (v View) Base() model.Offset { return model.Offset(le.Uint64(v[8:])) }

// Next is the offset after the last message, or after a gap.
func (v View) Next() model.Offset {
	if v.IsGap() {
		return v.Base() + model.Offset(v.Epoch())
	}
	return v.Base() + model.Offset(v.Count())
}

// AppendTime is the leader's stamp.
func (v View) AppendTime() model.Wall { return model.Wall(le.Uint64(v[16:])) }

// Count is the number of messages.
func (v View) Count() uint32 { return le.Uint32(v[44:]) }

// Compression says how the body is packed.
func (v View) Compression() Compression { return Compression(le.Uint16(v[42:]) & 15) }

// Producer is 0 for a batch without one.
func (v View) Producer() model.ProducerID { return model.ProducerID(le.Uint64(v[48:])) }

// Epoch is the producer's.
func (v View) Epoch() model.Epoch { return model.Epoch(le.Uint64(v[56:])) }

// Sequence is the first message's.
func (v View) Sequence() model.Sequence { return model.Sequence(le.Uint64(v[64:])) }

// MapVersion is the partition-count version keys were split by, 0 if none was.
func (v View) MapVersion() uint32 { return le.Uint32(v[72:]) }

// RawSize is the body's size before compression.
func (v View) RawSize() uint32 { return le.Uint32(v[76:]) }

// Body is the packed body.
func (v View) Body() []byte { return v[HeaderSize+TableEntry*int(v.Count()):] }

// Entry is message i's upper 32 hash bits and raw length.
func (v View) Entry(i int) (keyHash, rawLength uint32) {
	at := v[HeaderSize+TableEntry*i:]
	return le.Uint32(at), le.Uint32(at[4:])
}

// StampFlags are the stamp's word of flags.
type StampFlags uint64

// Stamp flags.
const (
	// Stamped says that a leader wrote the stamp: the bytes may be in a raft log
	// and must not change any more. Whoever stamps again stamps a Clone.
	Stamped StampFlags = 1 << 0
	// StampStart says that the producer accepts to start anew at this sequence.
	StampStart StampFlags = 1 << 1
	// StampUntrusted says that the leader's wall clock could not be trusted: the
	// append time is an earlier one plus its monotonic time.
	StampUntrusted StampFlags = 1 << 2
	// StampVerified says that a gateway found every message decodable. It is a hint that
	// saves readers the check: apply ignores it, and any batch may lack it.
	StampVerified StampFlags = 1 << 3
)

// StampFlags are zero, apart from StampVerified and StampTimes, until a leader stamped the batch.
func (v View) StampFlags() StampFlags { return StampFlags(le.Uint64(v[24:])) }

// Stamp writes offset and append time in place, without flags.
func (v View) Stamp(base model.Offset, at model.Wall) { v.StampWith(base, at, 0) }

// StampWith writes the whole stamp in place.
func (v View) StampWith(base model.Offset, at model.Wall, flags StampFlags) {
	le.PutUint64(v[8:], uint64(base))
	le.PutUint64(v[16:], uint64(at))
	le.PutUint64(v[24:], uint64(flags))
	le.PutUint32(v[4:], crc32.Checksum(v[8:StampSize], castagnoli))
}

// Clone copies the bytes: a leader stamps a copy of what it does not own.
func (v View) Clone() View { return append(View(nil), v...) }

// Split cuts a run of batches laid end to end, checking headers only.
func Split(run []byte) ([]View, error) {
	var out []View
	for len(run) > 0 {
		v, err := ParseHeader(run)
		if err != nil {
			return nil, err
		}
		out = append(out, v)
		run = run[len(v):]
	}
	return out, nil
}
