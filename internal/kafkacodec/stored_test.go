package kafkacodec

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

const headerBytes = 61

var oddRecords = []kmsg.Record{{Key: []byte("k"), Value: make([]byte, 100), TimestampDelta64: 5},
	{Key: []byte{}, Headers: []kmsg.Header{{Key: "b", Value: []byte{0xff}}, {Key: "a"}}}}

func unpack(_ batch.Compression, body []byte, rawSize int) ([]byte, error) {
	return Unpack(body, rawSize)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func store(produced []byte, c batch.Compression, base model.Offset) (batch.View, *kafka.Error) {
	b, invalid := kafka.DecodeBatch(produced, decompress)
	if invalid != nil {
		return nil, invalid
	}
	v := must(batch.Parse(b.Publish("t", 0, c, nil).Batch))
	v.Stamp(base, 12345)
	return v, nil
}

func fetch(read call.FetchResult) []byte {
	encoder := kafka.Encoder{Unpack: unpack, Gzip: Gzip, Zstd: true}
	read.Next = read.Batches[len(read.Batches)-1].Next()
	return must(encoder.Append(nil, &read))
}

// FuzzStoredBatch compresses arbitrary records with each codec, stores them as they are, and reads them from any
// offset. The results must be those of the uncompressed batch, which kafka.FuzzDecodeBatch checks.
func FuzzStoredBatch(f *testing.F) {
	codecs := kafkatest.Codecs()
	for i := range 2 * len(codecs) {
		f.Add(uint8(i), uint8(len(oddRecords)), uint8(i%2), kafkatest.Codec{}.Batch(0, oddRecords...)[headerBytes:])
	}
	f.Fuzz(func(t *testing.T, number, count, from uint8, records []byte) {
		produce := func(attributes int16, records []byte) []byte {
			header := kmsg.RecordBatch{Magic: 2, ProducerID: -1, Attributes: attributes, Records: records,
				NumRecords: int32(count), LastOffsetDelta: int32(count) - 1}
			return kafkatest.Seal(header.AppendTo(nil))
		}
		plain, invalid := store(produce(0, records), batch.None, 7)
		codec := codecs[int(number)%len(codecs)]
		stored, refused := store(produce(codec.Type, codec.Compress(records)), batch.Kafka, 7)
		if (invalid == nil) != (refused == nil) {
			t.Fatalf("got %v, want %v", refused, invalid)
		}
		if invalid != nil {
			return
		}
		converted := must((&batch.Slicer{Unpack: unpack}).Run([]batch.View{stored}, 0, stored.Next()))
		if !bytes.Equal(converted, plain) {
			t.Fatalf("it unpacks to %x, want %x", converted, plain)
		}
		offset := plain.Base() + model.Offset(from%count)
		want := must(kafkatest.Records(fetch(call.FetchResult{Batches: []batch.View{plain}, Offset: offset})))
		// The listener does not store a batch with padded numbers, which kmsg can refuse, in this form.
		if b, _ := kafka.DecodeBatch(produce(0, records), nil); b.Padded {
			return
		}
		got := must(kafkatest.Records(fetch(call.FetchResult{Batches: []batch.View{stored}, Offset: offset})))
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, want %+v", got, want)
		}
	})
}

// A client unpacks whatever a server sends.
func FuzzUnpack(f *testing.F) {
	for _, c := range kafkatest.Codecs() {
		v, _ := store(c.Batch(0, oddRecords...), batch.Kafka, 0)
		f.Add(v.Body(), uint16(v.RawSize()))
	}
	f.Fuzz(func(t *testing.T, body []byte, rawSize uint16) {
		if raw, _ := Unpack(body, int(rawSize)); cap(raw) > int(rawSize) {
			t.Fatalf("got %d bytes", cap(raw))
		}
	})
}

// Stored batches must unpack to the same messages in every release.
func TestStoredLayout(t *testing.T) {
	const golden = "54444231154b2841070000000000000039300000000000000000000000000000eeae05b9bb0000000100030002000000" +
		"00000000000000000000000000000000000000000000000000000000610000002219d3c31a00000037db46ef47000000" +
		"1800000000000000000000000000004bffffffff022e6549d500020000000100000000000003e800000000000003e8ff" +
		"ffffffffffffffffffffffffff00000002185c18000000026b027602026102311400d10f02000102026201"
	v := must(batch.Parse(must(hex.DecodeString(golden))))
	want := "[{[107] [118] [{a 1}] 1000000000 false} " +
		"{[] [] [{tapedeck.kafka tombstone,empty-key,time:-1,null:Yg}] 0 false}]"
	if got := fmt.Sprint(must(v.Messages(unpack))); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if needed := must(compat.OfEntry(model.FirstPartitionGroup, v)); needed != compat.V4 {
		t.Errorf("it needs cluster version %d", needed)
	}
	again, _ := store(v.Body()[4:], batch.Kafka, v.Base())
	if !bytes.Equal(again, v) {
		t.Errorf("it is now stored as %x", again)
	}
}

func TestConsumersGetACorrectedHeader(t *testing.T) {
	const logAppendTime, deleteHorizon = 0x08, 0x40
	producer, _ := model.AnonymousProducer(1, 1)
	gzip := codecNamed("gzip")
	sent := kmsg.RecordBatch{FirstOffset: 3, PartitionLeaderEpoch: 9, ProducerID: int64(producer), FirstSequence: 4,
		Attributes: gzip.Type | logAppendTime | deleteHorizon, FirstTimestamp: 1000, MaxTimestamp: 1}
	stored, _ := store(kafkatest.Batch(sent, gzip.Compress, oddRecords...), batch.Kafka, 70)
	want := kafkatest.Batch(kmsg.RecordBatch{FirstOffset: 70, PartitionLeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1,
		FirstSequence: -1, Attributes: gzip.Type, FirstTimestamp: 1000, MaxTimestamp: 1005}, gzip.Compress, oddRecords...)
	if got := fetch(call.FetchResult{Batches: []batch.View{stored}}); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func TestCompactedRunsAreJoinedAcrossGaps(t *testing.T) {
	read := call.FetchResult{Compressed: true}
	var want []kafkatest.Record
	for i, r := range kafkatest.Events(100) {
		offset := int64(3*i + i/50<<32) // a batch's offsets span less than 2^31
		v, _ := store(kafkatest.Codec{}.Batch(1000, r), batch.None, model.Offset(offset))
		read.Batches = append(read.Batches, v)
		want = append(want, kafkatest.Record{Offset: offset, Timestamp: 1000 + int64(i), Key: r.Key, Value: r.Value,
			Headers: r.Headers})
	}
	fetched := fetch(read)
	if got := must(kafkatest.Records(fetched)); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v", got)
	}
	if produced := len(codecNamed("lz4").Batch(1000, kafkatest.Events(100)...)); len(fetched) > produced {
		t.Errorf("got %d bytes for records that lz4 stores in %d", len(fetched), produced)
	}
}

func BenchmarkStoredBatch(b *testing.B) {
	for _, c := range kafkatest.Codecs() {
		produced := c.Batch(1000, kafkatest.Events(1000)...)
		stored, _ := store(produced, batch.Kafka, 0)
		run := func(name string, f func()) {
			b.Run(c.Name+"/"+name, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					f()
				}
			})
		}
		run("produce", func() {
			codec, _, records := kafka.Outline(produced)
			d := Decompressor{Limit: kafka.RecordsBytes(stored.Body())}
			decoded, _ := kafka.DecodeBatch(produced, d.Decompress)
			IsPortable(codec, records, decoded.RecordsBytes)
			decoded.Publish("t", 0, batch.Kafka, nil)
			d.Release()
		})
		run("fetch", func() { fetch(call.FetchResult{Batches: []batch.View{stored}}) })
		run("fetch-cut", func() { fetch(call.FetchResult{Batches: []batch.View{stored}, Offset: 1}) })
		run("unpack", func() { must(Unpack(stored.Body(), int(stored.RawSize()))) })
	}
}
