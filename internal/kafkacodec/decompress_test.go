package kafkacodec

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// decompress tries the limits that a publisher tries.
func decompress(c kafka.Compression, compressed []byte) ([]byte, *kafka.Error) {
	for d := (Decompressor{Limit: ExpectedSize(c, compressed)}); ; d.Limit = NextLimit(d.Limit) {
		if raw, err := d.Decompress(c, compressed); err != ErrAboveLimit {
			return raw, err
		}
	}
}

func codecNamed(name string) kafkatest.Codec {
	codecs := kafkatest.Codecs()
	return codecs[slices.IndexFunc(codecs, func(c kafkatest.Codec) bool { return c.Name == name })]
}

func FuzzDecompress(f *testing.F) {
	for _, c := range kafkatest.Codecs() {
		f.Add(uint8(c.Type-1), c.Compress(bytes.Repeat([]byte("records"), 20)))
	}
	f.Fuzz(func(t *testing.T, number uint8, data []byte) {
		codec := kafka.Compression(number%4 + 1)
		raw, err := decompress(codec, data)
		if err != nil {
			if err.Code != kafka.InvalidRecord && err.Code != kafka.MessageTooLarge {
				t.Fatalf("got %+v", err)
			}
			return
		}
		IsPortable(codec, data, len(raw))
		// Readers of a stored batch use the exact size.
		again, err := (&Decompressor{Limit: len(raw)}).Decompress(codec, data)
		if len(raw) > kafka.MaxBatchBytes || err != nil || !bytes.Equal(again, raw) {
			t.Fatalf("got %d bytes, and then %d: %v", len(raw), len(again), err)
		}
	})
}

func TestUsualFramingsArePortable(t *testing.T) {
	events := kafkatest.Codec{}.Batch(0, kafkatest.Events(2000)...)
	for _, c := range kafkatest.Codecs() {
		for _, raw := range [][]byte{[]byte("records"), make([]byte, 300_000), events, Gzip(nil, events)} {
			if !IsPortable(kafka.Compression(c.Type), c.Compress(raw), len(raw)) {
				t.Errorf("%s of %d bytes is not portable", c.Name, len(raw))
			}
		}
	}
}

func TestFramingsOfOtherLibraries(t *testing.T) {
	const zstdMagic, zstdBlock = "\x28\xb5\x2f\xfd", "\x71\x00\x00recordsrecords"
	const skippableFrame = "\x50\x2a\x4d\x18\x00\x00\x00\x00"
	const want = "recordsrecords"
	twice := func(codec string) string {
		return string(bytes.Repeat(codecNamed(codec).Compress([]byte("records")), 2))
	}
	lz4Frame := func(block string) string {
		const header = "\x04\x22\x4d\x18\x60\x40\x82"
		return header + string(binary.LittleEndian.AppendUint32(nil, uint32(len(block)))) + block + "\x00\x00\x00\x00"
	}
	for name, c := range map[string]struct {
		codec      kafka.Compression
		compressed string
		portable   bool
	}{
		"zstd level 22":      {kafka.Zstd, zstdMagic + "\x00\x88" + zstdBlock, true},
		"zstd 256 MiB":       {kafka.Zstd, zstdMagic + "\x00\x90" + zstdBlock, false},
		"zstd frames":        {kafka.Zstd, twice("zstd"), false},
		"zstd skippable":     {kafka.Zstd, skippableFrame + zstdMagic + "\x00\x88" + zstdBlock, false},
		"gzip members":       {kafka.Gzip, twice("gzip"), false},
		"gzip empty first":   {kafka.Gzip, string(Gzip(Gzip(nil, nil), []byte(want))), false},
		"gzip empty last":    {kafka.Gzip, string(Gzip(Gzip(nil, []byte(want)), nil)), false},
		"xerial streams":     {kafka.Snappy, twice("xerial"), false},
		"lz4 literals":       {kafka.LZ4, lz4Frame("\xe0" + want), true},
		"lz4 frames":         {kafka.LZ4, twice("lz4"), false},
		"lz4 with late copy": {kafka.LZ4, lz4Frame("\x72records\x07\x00\x10s"), false},
	} {
		got, err := decompress(c.codec, []byte(c.compressed))
		if string(got) != want {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
		if IsPortable(c.codec, []byte(c.compressed), len(want)) != c.portable {
			t.Errorf("%s: portable should be %v", name, c.portable)
		}
	}
	if zeros := make([]byte, 10_000); IsPortable(kafka.Snappy, s2.Encode(nil, zeros), len(zeros)) {
		t.Error("S2 passes as snappy")
	}
}

func TestDecompressionIsBounded(t *testing.T) {
	large := make([]byte, kafka.MaxBatchBytes+1)
	for _, c := range kafkatest.Codecs() {
		if _, err := decompress(kafka.Compression(c.Type), c.Compress(large)); err == nil ||
			err.Code != kafka.MessageTooLarge {
			t.Errorf("%s: got %v", c.Name, err)
		}
	}
}
