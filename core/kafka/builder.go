package kafka

import (
	"hash/crc32"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// Compress appends the compressed form of raw.
type Compress func(dst, raw []byte) []byte

// batchHeader holds the fields of a Kafka batch's header.
type batchHeader struct {
	base                        model.Offset
	compression                 Compression
	count                       int
	lastDelta                   int64
	baseTimestamp, maxTimestamp int64
	logAppendTime               int64 // if not 0, it replaces the timestamps of all records

	producer model.ProducerID // as in Batch
	epoch    model.Epoch
	sequence model.Sequence
}

// write fills in the header of a batch whose records are in place.
func (h *batchHeader) write(encoded []byte) {
	producer, epoch, sequence := int64(-1), int16(-1), int32(-1)
	if h.producer != 0 {
		producer, epoch, sequence = int64(h.producer), int16(h.epoch-1), int32(h.sequence%sequenceSpan)
	}
	be.PutUint64(encoded[atBaseOffset:], uint64(h.base))
	be.PutUint32(encoded[atLength:], uint32(len(encoded)-atLeaderEpoch))
	be.PutUint32(encoded[atLeaderEpoch:], 1<<32-1) // -1, until SetLeaderEpoch
	encoded[atMagic] = magic
	be.PutUint16(encoded[atAttributes:], uint16(h.compression))
	be.PutUint32(encoded[atLastDelta:], uint32(h.lastDelta))
	be.PutUint64(encoded[atBaseTimestamp:], uint64(h.baseTimestamp))
	be.PutUint64(encoded[atMaxTimestamp:], uint64(h.maxTimestamp))
	be.PutUint64(encoded[atProducer:], uint64(producer))
	be.PutUint16(encoded[atEpoch:], uint16(epoch))
	be.PutUint32(encoded[atSequence:], uint32(sequence))
	be.PutUint32(encoded[atCount:], uint32(h.count))
	seal(encoded, h.logAppendTime)
}

// seal sets a batch's checksum, and its LogAppendTime unless that is 0. As in Kafka, the records stay as they are.
func seal(encoded []byte, logAppendTime int64) {
	if logAppendTime != 0 {
		be.PutUint16(encoded[atAttributes:], be.Uint16(encoded[atAttributes:])|appendTimeBit)
		be.PutUint64(encoded[atMaxTimestamp:], uint64(logAppendTime))
	}
	be.PutUint32(encoded[atCRC:], crc32.Checksum(encoded[atAttributes:], castagnoli))
}

// logAppendTime returns the timestamp of all messages in a batch with batch.StampLogAppendTime, or else 0.
func logAppendTime(v batch.View) int64 {
	if !v.HasLogAppendTime() {
		return 0
	}
	return Millis(v.AppendTime())
}

// builder appends Kafka batches to a buffer.
type builder struct {
	buffer []byte
	open   batchHeader // of the batch at start; its count is 0 if there is none
	start  int

	record     record // reused
	compressed []byte // reused
}

// add appends a message to the open batch, or to a new one. Without an event time it gets appendTime.
func (b *builder) add(m *batch.Message, offset model.Offset, appendTime model.Wall) {
	h, r := &b.open, &b.record
	r.fromMessage(m, appendTime)
	if h.count == 0 {
		b.start = len(b.buffer)
		b.buffer = append(b.buffer, make([]byte, headerBytes)...)
		h.base, h.baseTimestamp, h.maxTimestamp = offset, r.timestamp, r.timestamp
	}
	h.count++
	h.lastDelta = int64(offset - h.base)
	h.maxTimestamp = max(h.maxTimestamp, r.timestamp)
	b.buffer = r.append(b.buffer, h.lastDelta, h.baseTimestamp)
}

// finish completes the open batch, if there is one. It compresses the records if that makes them smaller.
func (b *builder) finish(c Compression, compress Compress) {
	if b.open.count == 0 {
		return
	}
	if c != Uncompressed {
		recordsAt := b.start + headerBytes
		b.compressed = compress(b.compressed[:0], b.buffer[recordsAt:])
		if recordsAt+len(b.compressed) < len(b.buffer) {
			b.buffer = append(b.buffer[:recordsAt], b.compressed...)
			b.open.compression = c
		}
	}
	b.open.write(b.buffer[b.start:])
	b.open = batchHeader{}
}

// Encode returns b as a producer sends it. compress may be nil if b is uncompressed.
func (b *Batch) Encode(compress Compress) []byte {
	out := builder{open: batchHeader{producer: b.Producer, epoch: b.Epoch, sequence: b.Sequence}}
	for i := range b.Messages {
		out.add(&b.Messages[i], b.BaseOffset+model.Offset(i), 0)
	}
	out.finish(b.Compression, compress)
	return out.buffer
}
