package admission

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/tapedeck/tapedeck/core/batch"
)

// The code in decoder*.go decompresses stored batches for all readers of a node, and caches the bodies that are read
// repeatedly. A reader that takes one message at a time therefore does not decompress its batch each time.
//
// The caller must:
//  1. bound the bodies that it uses at once. The core's jobs do so in their queue, and all other readers hold a slot
//     of admission.Control.BeginExpansion;
//  2. never change a batch that it has passed, or a body that it has received;
//  3. read a body with batch.View.Scan or a batch.Slicer, which decode only the messages that are asked for.
//
// Invariants:
//   - The cache holds at most its limit, or one batch.
//   - A body is returned only for the same compressed bytes. No hash stands in for them, so a publisher cannot
//     forge a batch that reads as another topic's.
//
// make lint fails for a reader that goes around this package.

const (
	// minCachedBytes is the size from which decompressing a body costs more than the rest of a small pull.
	minCachedBytes = 64 << 10
	// idleTime without a large batch empties the cache, which may hold one batch above its limit.
	idleTime = 10 * time.Second
)

// Decoder is safe for concurrent use.
type Decoder struct {
	limit        int
	decompressed atomic.Int64

	mu      sync.Mutex
	entries []*entry // the least recently used is first
	bytes   int
	// seen has the batches that were decompressed lately. A batch is cached from its second use on, because most
	// are only verified once and then sent as they are.
	seen [1024]shape
	idle *time.Timer
}

// shape tells most batches apart without reading them.
type shape struct {
	compression         batch.Compression
	packedSize, rawSize int
}

// cacheBytes is the memory of an entry.
func (s shape) cacheBytes() int { return s.packedSize + s.rawSize }

type entry struct {
	shape
	packed []byte // a copy, because the original can be a small part of a large read
	// source is the start of the last buffer that was equal to packed. It saves comparing them again.
	source weak.Pointer[byte]
	unpack func() ([]byte, error) // decompresses once; concurrent callers wait for the first
}

// newDecoder returns a decoder that caches up to limit bytes.
func newDecoder(limit int) *Decoder { return &Decoder{limit: limit} }

// Decompressed returns the size of all bodies that were decompressed so far.
func (d *Decoder) Decompressed() int64 { return d.decompressed.Load() }

// Unpack implements batch.Unpack.
func (d *Decoder) Unpack(c batch.Compression, packed []byte, rawSize int) ([]byte, error) {
	if rawSize >= minCachedBytes && len(packed) > 0 {
		if e := d.entryFor(shape{c, len(packed), rawSize}, packed); e != nil {
			return e.unpack()
		}
	}
	return d.decompress(c, packed, rawSize)
}

func (d *Decoder) decompress(c batch.Compression, packed []byte, rawSize int) ([]byte, error) {
	d.decompressed.Add(int64(rawSize))
	return UncachedDecoder(c, packed, rawSize)
}

// entryFor finds or adds a batch's entry. It returns nil if the batch is not worth caching yet.
func (d *Decoder) entryFor(s shape, packed []byte) *entry {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, e := range slices.Backward(d.entries) {
		if e.shape == s && e.matches(packed) {
			d.entries = append(slices.Delete(d.entries, i, i+1), e)
			d.idle.Reset(idleTime)
			return e
		}
	}
	slot := &d.seen[(s.packedSize+s.rawSize)%len(d.seen)]
	isFirstUse := *slot != s
	*slot = s
	// A batch above the limit evicts all others at once, so that two such bodies are not in memory together.
	if isFirstUse && s.cacheBytes() <= d.limit {
		return nil
	}
	return d.add(s, packed)
}

func (e *entry) matches(packed []byte) bool {
	if e.source.Value() == &packed[0] {
		return true
	}
	if !bytes.Equal(e.packed, packed) {
		return false
	}
	e.source = weak.Make(&packed[0])
	return true
}

// add makes room for an entry before its body is allocated. The caller holds mu.
func (d *Decoder) add(s shape, packed []byte) *entry {
	for len(d.entries) > 0 && d.bytes+s.cacheBytes() > d.limit {
		d.bytes -= d.entries[0].cacheBytes()
		d.entries = slices.Delete(d.entries, 0, 1)
	}
	e := &entry{shape: s, packed: bytes.Clone(packed), source: weak.Make(&packed[0])}
	e.unpack = sync.OnceValues(func() ([]byte, error) { return d.decompress(s.compression, e.packed, s.rawSize) })
	d.entries = append(d.entries, e)
	d.bytes += s.cacheBytes()
	if d.idle == nil {
		d.idle = time.AfterFunc(idleTime, d.empty)
	}
	d.idle.Reset(idleTime)
	return e
}

func (d *Decoder) empty() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entries, d.bytes = nil, 0
}
