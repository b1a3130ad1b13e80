package kafkaapi

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafka"
	"github.com/tapedeck/tapedeck/internal/kafkatest"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// decompress tries the limits that a publisher tries.
func decompress(c kafka.Compression, compressed []byte) ([]byte, *kafka.Error) {
	for limit := expectedSize(c, compressed); ; limit = nextLimit(limit) {
		if raw, err := decompressUpTo(limit)(c, compressed); err != errAboveLimit {
			return raw, err
		}
	}
}

func FuzzDecompress(f *testing.F) {
	for _, c := range Codecs {
		f.Add(uint8(c.Type-1), c.Compress(bytes.Repeat([]byte("records"), 20)))
	}
	f.Fuzz(func(t *testing.T, codec uint8, data []byte) {
		raw, err := decompress(kafka.Compression(codec%4+1), data)
		if len(raw) > kafka.MaxBatchBytes ||
			err != nil && err.Code != kafka.InvalidRecord && err.Code != kafka.MessageTooLarge {
			t.Fatalf("got %d bytes and %+v", len(raw), err)
		}
	})
}

// FuzzTranscode compresses arbitrary records with each codec, stores them and fetches them from any
// offset. The result must be that of the uncompressed batch, which kafka.FuzzDecodeBatch checks.
func FuzzTranscode(f *testing.F) {
	const headerBytes = 61
	names := slices.Sorted(maps.Keys(Codecs))
	records := []kmsg.Record{{Key: []byte("k"), Value: make([]byte, 100), TimestampDelta64: 5},
		{Key: []byte{}, Headers: []kmsg.Header{{Key: "b", Value: []byte{0xff}}, {Key: "a"}}}}
	for i := range names {
		f.Add(uint8(i), uint8(len(records)), uint8(i%2), kafkatest.Batch(kmsg.RecordBatch{}, nil, records...)[headerBytes:])
	}
	f.Fuzz(func(t *testing.T, codec, count, from uint8, body []byte) {
		if len(body) < 2 {
			return
		}
		transcode := func(c kafka.Compression, body []byte) ([]kafkatest.Record, *kafka.Error) {
			header := kmsg.RecordBatch{Magic: 2, ProducerID: -1, Attributes: int16(c), Records: body,
				NumRecords: int32(count), LastOffsetDelta: int32(count) - 1}
			b, invalid := kafka.DecodeBatch(kafkatest.Seal(header.AppendTo(nil)), decompress)
			if invalid != nil {
				return nil, invalid
			}
			compression, pack := storedCompression(c)
			v, err := batch.Parse(b.Publish("t", 0, compression, pack).Batch)
			if err != nil {
				t.Fatal(err)
			}
			v.Stamp(0, 12345)
			fetched, err := kafka.AppendStored(nil, []batch.View{v}, model.Offset(from%count), v.Next(), engine.Unpack)
			records, decodeErr := kafkatest.Records(fetched)
			if err != nil || decodeErr != nil || len(records) != int(count-from%count) {
				t.Fatalf("fetched %d records: %v, %v", len(records), err, decodeErr)
			}
			return records, nil
		}
		c := Codecs[names[int(codec)%len(names)]]
		got, gotErr := transcode(c.Type, c.Compress(body))
		if want, wantErr := transcode(kafka.Uncompressed, body); !reflect.DeepEqual(got, want) ||
			!reflect.DeepEqual(gotErr, wantErr) {
			t.Fatalf("got %+v (%v), want %+v (%v)", got, gotErr, want, wantErr)
		}
	})
}

func TestFramingsOfOtherLibraries(t *testing.T) {
	const zstdLevel22 = "\x28\xb5\x2f\xfd\x00\x88" // a stream with a window of 128 MiB
	raw := []byte("records")
	twice := func(codec string) []byte { return bytes.Repeat(Codecs[codec].Compress(raw), 2) }
	for codec, compressed := range map[string][]byte{
		"zstd":          []byte(zstdLevel22 + "\x71\x00\x00recordsrecords"),
		"gzip":          twice("gzip"),
		"framed snappy": twice("framed snappy"),
	} {
		if got, err := decompress(Codecs[codec].Type, compressed); string(got) != "recordsrecords" {
			t.Errorf("%s: got %q, %v", codec, got, err)
		}
	}
}

func TestDecompressionIsBounded(t *testing.T) {
	large := make([]byte, kafka.MaxBatchBytes+1)
	for name, c := range Codecs {
		if _, err := decompress(c.Type, c.Compress(large)); err == nil || err.Code != kafka.MessageTooLarge {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
