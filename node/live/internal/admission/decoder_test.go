package admission

import (
	"bytes"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"github.com/tapedeck/tapedeck/core/batch"
)

const size = 2 * minCachedBytes

// read unpacks a new copy of a body of one repeated byte. All such bodies have the same shape.
func read(t *testing.T, d *Decoder, fill byte) {
	t.Helper()
	want := bytes.Repeat([]byte{fill}, size)
	if got, err := d.Unpack(batch.S2, s2.Encode(nil, want), size); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the body of %q is wrong; error %v", fill, err)
	}
}

func wantDecompressed(t *testing.T, d *Decoder, times int64) {
	t.Helper()
	if got := d.Decompressed() / size; got != times {
		t.Errorf("decompressed %d times, want %d", got, times)
	}
}

func TestReadersShareABody(t *testing.T) {
	d := newDecoder(4 * size)
	read(t, d, 'a')
	if d.bytes != 0 {
		t.Error("a batch that was used once is cached")
	}
	var readers sync.WaitGroup
	for range 16 {
		readers.Go(func() { read(t, d, 'a') })
	}
	readers.Wait()
	wantDecompressed(t, d, 2)
}

func TestLeastRecentlyUsedBodyIsEvicted(t *testing.T) {
	d := newDecoder(3 * size) // two bodies with their compressed forms
	for _, fill := range []byte("aabacab") {
		read(t, d, fill)
		if d.bytes > d.limit {
			t.Errorf("the cache has %d bytes", d.bytes)
		}
	}
	wantDecompressed(t, d, 5)
}

func TestOversizedBodyStaysUntilTheCacheIsIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDecoder(size / 2)
		for range 3 {
			read(t, d, 'a')
			<-time.After(idleTime / 2) // virtual time
		}
		wantDecompressed(t, d, 1)
		<-time.After(idleTime)
		read(t, d, 'a')
		wantDecompressed(t, d, 2)
	})
}

func TestDecompressionStopsAtTheDeclaredSize(t *testing.T) {
	e, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	body := e.EncodeAll(make([]byte, 32<<20), nil)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err = UncachedDecoder(batch.Zstd, body, 100)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; err == nil || allocated > 8<<20 {
		t.Fatalf("allocated %d bytes, error %v", allocated, err)
	}
}
