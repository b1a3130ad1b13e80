package kafka

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Positions in the header of a Kafka batch of format 2. Numbers are big-endian.
const (
	atBaseOffset    = 0
	atLength        = 8 // of everything after this field
	atLeaderEpoch   = 12
	atMagic         = 16
	atCRC           = 17 // of everything after this field
	atAttributes    = 21
	atLastDelta     = 23
	atBaseTimestamp = 27
	atMaxTimestamp  = 35
	atProducer      = 43
	atEpoch         = 51
	atSequence      = 53
	atCount         = 57
	headerBytes     = 61

	magic           = 2
	compressionBits = 0x07
	appendTimeBit   = 0x08 // consumers give every record the highest timestamp of the batch
	transactionBits = 0x30 // transactional, control
)

// Limits of one batch, checked before memory is allocated for it.
const (
	MaxBatchBytes   = 16 << 20 // of the records, decompressed
	maxBatchRecords = 1 << 18
	maxBatchHeaders = 1 << 20
	minRecordBytes  = 7
)

var (
	be         = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// Compression is the codec of a Kafka batch.
type Compression uint8

// Codecs.
const (
	Uncompressed Compression = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

// Decompress expands the records of a batch. It fails with MessageTooLarge beyond MaxBatchBytes.
type Decompress func(c Compression, compressed []byte) ([]byte, *Error)

// Batch is a decoded Kafka batch.
type Batch struct {
	BaseOffset  model.Offset
	Producer    model.ProducerID // 0: not idempotent
	Epoch       model.Epoch      // Kafka's plus 1
	Sequence    model.Sequence   // see Widen
	Compression Compression
	Messages    []batch.Message // they alias the input or its decompressed form
	// Oldest says that the producer has the outcome of all its earlier batches; see Position.Rewinds. A partition
	// that has forgotten the producer then accepts any sequence, as in Kafka.
	Oldest bool
	// Padded says that a record has a varint that is longer than it has to be. Java's consumer may refuse it.
	Padded bool
	// RecordsBytes is the size of the records after decompression.
	RecordsBytes int

	encoded      []byte // the input of DecodeBatch
	maxTimestamp int64  // of the records; the header's can be wrong
}

// Errorf returns an Error.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{code, fmt.Sprintf(format, args...)}
}

// Idempotent reports whether an encoded batch has a producer ID. It does not validate the batch.
func Idempotent(data []byte) bool {
	return len(data) >= headerBytes && int64(be.Uint64(data[atProducer:])) >= 0
}

// Outline returns the codec, the record count and the encoded records of a batch. It does not validate the batch.
func Outline(data []byte) (c Compression, count int, records []byte) {
	if len(data) < headerBytes {
		return Uncompressed, 0, nil
	}
	c = Compression(be.Uint16(data[atAttributes:]) & compressionBits)
	return c, int(min(be.Uint32(data[atCount:]), maxBatchRecords)), data[headerBytes:]
}

// ConversionBytes estimates the memory that DecodeBatch and Publish take for count records of size bytes after
// decompression.
func ConversionBytes(c Compression, count, size int) int {
	const messageBytes, attributeBytes, minHeaderBytes = 128, 32, 3
	count = min(count, size/minRecordBytes)
	copies := 3 // decompressed, in the stored encoding, and the room for compressing that
	if c == Uncompressed {
		copies = 1
	}
	attributes := min(count*model.MaxAttributes, size/minHeaderBytes, maxBatchHeaders)
	return copies*size + count*messageBytes + attributes*attributeBytes
}

// DecodeBatch decodes exactly one batch. decompress may be nil if the batch is not compressed.
func DecodeBatch(data []byte, decompress Decompress) (*Batch, *Error) {
	b, err := decodeHeader(data)
	if err != nil {
		return nil, err
	}
	body, count := data[headerBytes:], int(be.Uint32(data[atCount:]))
	if b.Compression != Uncompressed {
		if body, err = decompress(b.Compression, body); err != nil {
			return nil, err
		}
	}
	switch {
	case count <= 0 || count > len(body)/minRecordBytes || int(be.Uint32(data[atLastDelta:])) != count-1:
		return nil, Errorf(InvalidRecord, "the batch's record count, %d, does not match its content", count)
	case count > maxBatchRecords || len(body) > MaxBatchBytes:
		return nil, Errorf(MessageTooLarge, "the batch has %d records in %d bytes; the limits are %d and %d",
			count, len(body), maxBatchRecords, MaxBatchBytes)
	}
	b.Messages = make([]batch.Message, count)
	d := recordDecoder{rest: body, baseTimestamp: int64(be.Uint64(data[atBaseTimestamp:]))}
	for i := range b.Messages {
		if err := d.next(i, &b.Messages[i]); err != nil {
			return nil, Errorf(err.Code, "record %d: %s", i, err.Message)
		}
	}
	if len(d.rest) > 0 {
		return nil, Errorf(InvalidRecord, "%d bytes follow the batch's last record", len(d.rest))
	}
	b.Padded = d.padded
	b.RecordsBytes, b.encoded, b.maxTimestamp = len(body), data, d.maxTimestamp
	return b, nil
}

func decodeHeader(data []byte) (*Batch, *Error) {
	switch {
	case len(data) > atMagic && data[atMagic] != magic:
		return nil, Errorf(UnsupportedForMessageFormat, "message format %d is not supported; use a client for "+
			"Kafka 0.11 or later", data[atMagic])
	case len(data) < headerBytes || int(be.Uint32(data[atLength:])) != len(data)-atLeaderEpoch:
		return nil, Errorf(InvalidRecord, "the records of a partition must be exactly one batch")
	case crc32.Checksum(data[atAttributes:], castagnoli) != be.Uint32(data[atCRC:]):
		return nil, Errorf(CorruptMessage, "the batch's checksum does not match")
	}
	attributes := be.Uint16(data[atAttributes:])
	b := &Batch{BaseOffset: model.Offset(be.Uint64(data)), Compression: Compression(attributes & compressionBits)}
	switch {
	case attributes&transactionBits != 0:
		return nil, Errorf(InvalidRecord, "transactions are not supported")
	case b.Compression > Zstd:
		return nil, Errorf(UnsupportedCompressionType, "compression type %d is unknown", b.Compression)
	case !Idempotent(data):
		return b, nil
	}
	epoch, sequence := int16(be.Uint16(data[atEpoch:])), int32(be.Uint32(data[atSequence:]))
	b.Producer = model.ProducerID(be.Uint64(data[atProducer:]))
	b.Epoch, b.Sequence = model.Epoch(epoch)+1, model.Sequence(sequence)
	if _, _, anonymous := b.Producer.Issuer(); !anonymous {
		return nil, Errorf(InvalidProducerIDMapping, "producer ID %d was not issued by this cluster", b.Producer)
	}
	if epoch < 0 || sequence < 0 {
		return nil, Errorf(InvalidRecord, "an idempotent batch needs an epoch and a sequence")
	}
	return b, nil
}

// Publish returns the call that stores the batch. It does not set Start: a producer's later batch
// could then overtake a first one that was refused. The compression batch.Kafka is for a compressed batch from
// DecodeBatch, and needs no pack.
func (b *Batch) Publish(topic string, partition model.Partition, c batch.Compression, pack func(dst, raw []byte) []byte,
) *call.PublishBatch {
	o := batch.Options{Producer: b.Producer, Epoch: b.Epoch, Sequence: b.Sequence, Compression: c, Pack: pack}
	if c == batch.Kafka {
		o.Buffer = make([]byte, batch.HeaderSize+batch.TableEntry*len(b.Messages)+bodyPrefixBytes+len(b.encoded))
		o.Pack = func(dst, _ []byte) []byte { return b.appendBody(dst) }
	}
	v := batch.Encode(b.Messages, o)
	if cap(v) > 2*len(v) { // the log would keep the room for the uncompressed records
		v = v.Clone()
	}
	return &call.PublishBatch{Topic: topic, Partition: partition, Batch: v, Verified: true,
		Times: batch.TimesOf(b.Messages), Start: b.Oldest}
}
