package kafka

import (
	"fmt"
	"math"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// joinBytes is the size of the records at which a batch that joins stored ones is complete.
const joinBytes = 1 << 20

// Encoder makes the Kafka batches that a consumer gets.
//
// It copies a whole batch.Kafka, and converts the other batches. If those were stored with compression, it joins and
// compresses them. It uses gzip, because some clients have no other codec unless their user installs it.
type Encoder struct {
	Unpack batch.Unpack
	Gzip   Compress // nil: converted batches stay uncompressed
	Zstd   bool     // the consumer can read it
}

// LacksCodec reports whether v holds a Kafka batch that the consumer cannot decompress.
func (e *Encoder) LacksCodec(v batch.View) bool {
	if v.Compression() != batch.Kafka {
		return false
	}
	codec, _, _ := Outline(v.Body()[bodyPrefixBytes:])
	return codec == Zstd && !e.Zstd
}

// Copies reports whether the messages [from, to) of v go out as they were produced. Consumers would skip the records
// before from, but those may have been deleted.
func (e *Encoder) Copies(v batch.View, from, to model.Offset) bool {
	isWhole := from <= v.Base() && v.Next() <= to
	return v.Compression() == batch.Kafka && isWhole && !e.LacksCodec(v)
}

// Append appends the messages of a read as Kafka batches.
func (e *Encoder) Append(dst []byte, read *call.FetchResult) ([]byte, error) {
	if len(read.Batches) == 0 && read.Next > read.Offset {
		return appendEmptyBatch(dst, read.Next-1), nil
	}
	out := builder{buffer: dst}
	for _, v := range read.Batches {
		copies := e.Copies(v, read.Offset, read.Next)
		compresses := !copies && e.Gzip != nil && (read.Compressed || v.Compression() != batch.None)
		// Only a batch that is to be compressed is still open.
		hasRoom := len(out.buffer)-out.start < joinBytes && v.Next()-out.open.base <= math.MaxInt32
		appendTime := logAppendTime(v)
		if !compresses || !hasRoom || appendTime != out.open.logAppendTime {
			out.finish(Gzip, e.Gzip)
		}
		if copies {
			start := len(out.buffer)
			out.buffer = append(out.buffer, v.Body()[bodyPrefixBytes:]...)
			be.PutUint64(out.buffer[start+atBaseOffset:], uint64(v.Base()))
			if appendTime != 0 {
				seal(out.buffer[start:], appendTime)
			}
			continue
		}
		first, end := v.Span(read.Offset, read.Next)
		if first == end {
			continue
		}
		out.open.logAppendTime = appendTime
		err := v.Scan(e.Unpack, first, end, func(i int, m *batch.Message) bool {
			out.add(m, v.Base()+model.Offset(i), v.AppendTime())
			return true
		})
		if err != nil {
			return nil, fmt.Errorf("decode the batch at offset %d: %w", v.Base(), err)
		}
		if !compresses {
			out.finish(Uncompressed, nil)
		}
	}
	out.finish(Gzip, e.Gzip)
	return out.buffer, nil
}

// appendEmptyBatch appends a batch without records, as Kafka's compaction leaves them. It moves a consumer past an
// offset. Without it, a consumer in a gap at the end of the log would repeat its fetch at once, and show a lag.
func appendEmptyBatch(dst []byte, offset model.Offset) []byte {
	start := len(dst)
	dst = append(dst, make([]byte, headerBytes)...)
	header := batchHeader{base: offset, baseTimestamp: -1, maxTimestamp: -1}
	header.write(dst[start:])
	return dst
}

// Consume decodes the output of Append as a consumer does, for the simulator. logAppendTime is 0 if a record's own
// timestamp counts.
func Consume(batches []byte, decompress Decompress,
	yield func(offset model.Offset, m *batch.Message, logAppendTime int64)) *Error {
	for len(batches) > 0 {
		encoded := batches[:atLeaderEpoch+int(be.Uint32(batches[atLength:]))]
		batches = batches[len(encoded):]
		b, err := decodeHeader(encoded)
		codec, count, records := Outline(encoded)
		if count == 0 && len(records) == 0 {
			continue
		}
		if err == nil && codec != Uncompressed {
			records, err = decompress(codec, records)
		}
		if err != nil {
			return err
		}
		hasAppendTime := be.Uint16(encoded[atAttributes:])&appendTimeBit != 0
		lastDelta, maxTimestamp := be.Uint32(encoded[atLastDelta:]), int64(be.Uint64(encoded[atMaxTimestamp:]))
		var appendTime int64
		if hasAppendTime {
			appendTime = maxTimestamp
		}
		d := recordDecoder{rest: records, baseTimestamp: int64(be.Uint64(encoded[atBaseTimestamp:])), allowsGaps: true}
		for i := range count {
			var m batch.Message
			if err := d.next(i, &m); err != nil {
				return err
			}
			yield(b.BaseOffset+model.Offset(d.offsetDelta), &m, appendTime)
		}
		hasRightMax := hasAppendTime || d.maxTimestamp == maxTimestamp
		if len(d.rest) > 0 || d.offsetDelta != int64(lastDelta) || !hasRightMax {
			return Errorf(InvalidRecord, "the header of the batch at offset %d does not match its records", b.BaseOffset)
		}
	}
	return nil
}
