//go:build integration

package oracle

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// baseTimestamp is recent, so that no record has expired.
var baseTimestamp = time.Now().Add(-time.Hour).UnixMilli()

// Positions in a batch's header.
const atMagic, atProducer, batchHeaderBytes = 16, 43, 61

// producer is an idempotent producer, with Kafka's ID for it.
type producer struct {
	id       int64
	epoch    int16
	sequence map[string]int32  // the next one, by partition
	last     map[string][]byte // the latest batch, by partition
}

func (s *sequence) addProducer(resp kmsg.Response) {
	if issued, ok := resp.(*kmsg.InitProducerIDResponse); ok && issued.ErrorCode == 0 {
		s.producers = append(s.producers, &producer{id: issued.ProducerID, epoch: issued.ProducerEpoch,
			sequence: map[string]int32{}, last: map[string][]byte{}})
	}
}

// anyProducer may return one with the ID -1.
func (g *generator) anyProducer() *producer {
	if len(g.producers) == 0 || g.uniform(4) == 0 {
		return &producer{id: -1, epoch: -1, sequence: map[string]int32{}, last: map[string][]byte{}}
	}
	return g.producers[g.uniform(len(g.producers))]
}

func (g *generator) addBatches(req *kmsg.ProduceRequest) {
	p := g.anyProducer()
	for _, t := range req.Topics {
		for i := range t.Partitions {
			partition := fmt.Sprint(t.Topic, t.Partitions[i].Partition)
			isRetry := p.last[partition] != nil && g.uniform(6) == 0
			if !isRetry {
				p.last[partition] = g.batch(p, partition)
			}
			g.noteCircumstances(p.last[partition])
			t.Partitions[i].Records = g.damage(slices.Clone(p.last[partition]))
		}
	}
}

func (g *generator) noteCircumstances(encoded []byte) {
	var b kmsg.RecordBatch
	if err := b.ReadFrom(encoded); err != nil {
		panic(err)
	}
	lacksSequence := b.ProducerID >= 0 && (b.ProducerEpoch < 0 || b.FirstSequence < 0)
	g.hasDamagedBatch = g.hasDamagedBatch || lacksSequence
	g.hasFutureTimestamp = g.hasFutureTimestamp || b.FirstTimestamp > time.Now().UnixMilli()
}

func (g *generator) batch(p *producer, partition string) []byte {
	records := make([]kmsg.Record, g.pick(usually(1, 1, 2, 3).or(40)).(int))
	b := kmsg.RecordBatch{ProducerID: p.id, ProducerEpoch: p.epoch, FirstSequence: -1, PartitionLeaderEpoch: -1}
	b.FirstTimestamp = baseTimestamp + int64(g.pick(usually(0, 1, 5_000, -5_000).or(86_400_000)).(int))
	if g.rarely() {
		b.FirstTimestamp = int64(g.pick(usually(-1, 0, 1, -5)).(int))
	}
	b.MaxTimestamp = math.MinInt64
	for i := range records {
		records[i] = g.record(i == 0)
		b.MaxTimestamp = max(b.MaxTimestamp, b.FirstTimestamp+records[i].TimestampDelta64)
	}
	if p.id >= 0 {
		b.FirstSequence = p.sequence[partition] + int32(g.pick(usually(0).or(1, -1)).(int))
		b.ProducerEpoch += int16(g.pick(usually(0).or(0, 1, -1)).(int))
		p.sequence[partition] += int32(len(records))
	}
	codec := g.uniform(5)
	if g.version < 7 && !g.rarely() { // clients do not send zstd then
		codec %= 4
	}
	b.Attributes = int16(codec)
	if g.rarely() { // Kafka ignores or overwrites these
		b.PartitionLeaderEpoch, b.MaxTimestamp = 7, 0
	}
	return kafkatest.Batch(b, func(raw []byte) []byte { return g.compress(codec, raw) }, records...)
}

func (g *generator) record(isFirst bool) (r kmsg.Record) {
	data := usually([]byte("k"), []byte("other"), []byte(nil), []byte{}, []byte{0, 0xff}).
		or(bytes.Repeat([]byte("long"), 300), bytes.Repeat([]byte{0xfe, 'l'}, 20_000))
	r.Key, r.Value = g.pick(data).([]byte), g.pick(data).([]byte)
	if !isFirst {
		r.TimestampDelta64 = int64(g.pick(usually(0, 1, 5_000, -5_000)).(int))
	}
	names := usually("a", "b", "c").or("", "tapedeck.kafka", "tapedeck.x", "ü", strings.Repeat("h", 300))
	for range g.pick(usually(0, 0, 1, 3).or(8)).(int) {
		r.Headers = append(r.Headers, kmsg.Header{Key: g.pick(names).(string), Value: g.pick(data).([]byte)})
	}
	if g.uniform(256) == 255 {
		for i := range 2000 {
			r.Headers = append(r.Headers, kmsg.Header{Key: fmt.Sprint(i), Value: []byte("v")})
		}
	}
	return r
}

// compress varies the levels and framings that clients use.
func (g *generator) compress(codec int, raw []byte) []byte {
	var out bytes.Buffer
	var w io.WriteCloser
	switch kgo.CompressionCodecType(codec) {
	case kgo.CodecGzip:
		w = must(gzip.NewWriterLevel(&out, g.pick(usually(gzip.HuffmanOnly, 0).or(1, 6, 9)).(int)))
	case kgo.CodecSnappy:
		if g.uniform(2) == 0 {
			return s2.EncodeSnappy(nil, raw)
		}
		framed := []byte("\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01")
		for part := range slices.Chunk(raw, 32<<10) {
			block := s2.EncodeSnappy(nil, part)
			framed = append(binary.BigEndian.AppendUint32(framed, uint32(len(block))), block...)
		}
		return framed
	case kgo.CodecLz4:
		writer := lz4.NewWriter(&out)
		size := g.pick(usually(lz4.Block64Kb).or(lz4.Block256Kb, lz4.Block1Mb, lz4.Block4Mb)).(lz4.BlockSize)
		level := g.pick(usually(lz4.Fast).or(lz4.Level9)).(lz4.CompressionLevel)
		_ = writer.Apply(lz4.BlockSizeOption(size), lz4.CompressionLevelOption(level),
			lz4.BlockChecksumOption(g.uniform(2) == 0), lz4.ChecksumOption(g.uniform(2) == 0))
		w = writer
	case kgo.CodecZstd:
		level := g.pick(usually(zstd.SpeedFastest).or(zstd.SpeedDefault, zstd.SpeedBetterCompression)).(zstd.EncoderLevel)
		w = must(zstd.NewWriter(&out, zstd.WithEncoderLevel(level), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(64<<10), zstd.WithEncoderCRC(g.uniform(2) == 0)))
	default:
		return raw
	}
	must(w.Write(raw))
	_ = w.Close() // it writes to memory
	compressed := out.Bytes()
	if kgo.CompressionCodecType(codec) == kgo.CodecZstd && g.uniform(2) == 0 {
		// libzstd declares the window of its level when it streams, up to 128 MiB, whatever the size of the data.
		const descriptor, singleSegment = 4, 0x20
		if compressed[descriptor]&singleSegment == 0 {
			compressed[descriptor+1] = byte(g.pick(usually(21, 23, 25, 27)).(int)-10) << 3
		}
	}
	return compressed
}

// damage rarely makes a batch invalid.
func (g *generator) damage(batch []byte) []byte {
	if !g.rarely() {
		return batch
	}
	g.hasDamagedBatch = true
	const atAttributes, atLastDelta, atCount = 22, 26, 60 // the lowest byte of each
	switch g.uniform(10) {
	case 0:
		return []byte{} // Kafka never responds to null
	case 1:
		return batch[:g.pick(usually(10, batchHeaderBytes-1, len(batch)-1)).(int)]
	case 2:
		return append(batch, batch...)
	case 3:
		batch[len(batch)-1]++
		return batch
	case 4:
		batch[atMagic] = byte(g.pick(usually(1, 3)).(int))
	case 5:
		batch[atAttributes] |= byte(g.pick(usually(0x07, 0x08, 0x10, 0x20)).(int))
	case 6:
		batch[atLastDelta]++
	case 7:
		batch[atCount]++
	case 8:
		batch[7] = 5 // the base offset
	default:
		batch = append(batch, 0)
	}
	return kafkatest.Seal(batch)
}

// replaceProducer changes a batch's producer ID, and keeps its checksum as right or wrong as it was.
func replaceProducer(batch []byte, replace func(int64) int64) {
	if len(batch) < batchHeaderBytes {
		return
	}
	const atCRC = 17
	be := binary.BigEndian
	batch = batch[:min(len(batch), 12+int(be.Uint32(batch[8:])))]
	checksum := func() uint32 { return crc32.Checksum(batch[atCRC+4:], crc32.MakeTable(crc32.Castagnoli)) }
	wrongBits := checksum() ^ be.Uint32(batch[atCRC:])
	be.PutUint64(batch[atProducer:], uint64(replace(int64(be.Uint64(batch[atProducer:])))))
	be.PutUint32(batch[atCRC:], checksum()^wrongBits)
}

// testsStarted is far from all generated timestamps.
var testsStarted = time.Now().UnixMilli()

// isClockReading reports whether a field has a time that a broker has taken from its own clock.
func isClockReading(field string, value any) bool {
	millis, isInt := value.(int64)
	isTime := isInt && (field == "Timestamp" || field == "LogAppendTime")
	return isTime && testsStarted <= millis && millis <= time.Now().UnixMilli()
}

// consumed is a record as a consumer gets it.
type consumed struct {
	Offset, Timestamp, ProducerID int64
	TimestampType, Codec          int8
	LeaderEpoch                   int32
	RecordKey, Value              string
	Headers                       string
}

// consume decodes the records from an offset on, with franz-go.
func consume(batches []byte, from int64) (records []consumed) {
	quote := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return fmt.Sprintf("%.12q/%d/%08x", b, len(b), crc32.ChecksumIEEE(b))
	}
	partition, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: from},
		&kmsg.FetchResponseTopicPartition{RecordBatches: batches}, decompressor, nil)
	if partition.Err != nil {
		return []consumed{{Value: partition.Err.Error()}}
	}
	for _, r := range partition.Records {
		c := consumed{Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), ProducerID: r.ProducerID,
			TimestampType: r.Attrs.TimestampType(), Codec: int8(r.Attrs.CompressionType()), LeaderEpoch: r.LeaderEpoch,
			RecordKey: quote(r.Key), Value: quote(r.Value)}
		var headers []byte
		for _, h := range r.Headers {
			headers = fmt.Appendf(headers, "%s=%s,", h.Key, quote(h.Value))
		}
		c.Headers = quote(headers)
		records = append(records, c)
	}
	return records
}

var decompressor = kgo.DefaultDecompressor()
