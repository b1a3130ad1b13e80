package compaction

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxWholeBytes is the size up to which a batch that loses no message stays as it is, and thus compressed.
const maxWholeBytes = 4 << 20

// rewriter turns batches into chunks. It runs on worker threads, one call at a time.
type rewriter struct {
	keys       keyMap
	collected  int          // messages, with or without a key
	keyless    int          // of those
	end        model.Offset // of the pass
	horizon    model.Offset // tombstones below it are removed
	chunkBytes int
	maxAge     model.Wall // between the first and last message of a chunk, which retention deletes together
	unpack     batch.Unpack
	pack       func(dst, raw []byte) []byte

	firstAged, lastAged model.Wall // bound the appends of the batches that rewrite is given
	fromCompressed      bool       // those batches are from a compressed chunk

	open    Chunk
	payload []byte  // of open
	ready   []built // complete, and not stored yet
}

// built is a chunk, and the batch that stores it.
type built struct {
	Chunk
	batch batch.View
}

// collect adds the keys of [from, r.end) to the map. If that fills it, it ends the pass early.
func (r *rewriter) collect(views []batch.View, from model.Offset) {
	for _, v := range views {
		if outbox.Private(v) {
			continue // other subscriptions never receive it, and would be left without a value
		}
		first, end := v.Span(from, r.end)
		// A batch that cannot be decoded replaces nothing.
		_ = v.Scan(r.unpack, first, end, func(i int, m *batch.Message) bool {
			r.collected++
			if !m.HasKey() {
				r.keyless++
				return true
			}
			o := v.Base() + model.Offset(i)
			added := r.keys.put(m.Key, o)
			if !added {
				// If the pass went on without this key, its old values could outlive its tombstone.
				r.end = o
				return false
			}
			return true
		})
	}
}

// mostlyLive reports whether more than half of the collected messages survive.
func (r *rewriter) mostlyLive() bool { return 2*(r.keys.keys+r.keyless) > r.collected }

// survives keeps the last message of the pass even if it is an expired tombstone: see the package's invariants.
func (r *rewriter) survives(m *batch.Message, o model.Offset) bool {
	if !m.HasKey() {
		return true
	}
	if r.keys.replaces(m.Key, o) {
		return false
	}
	expiredTombstone := o < r.horizon && canExpire(*m)
	lastOfPass := o == r.end-1
	return !expiredTombstone || lastOfPass
}

// canExpire reports whether a message is a tombstone that its retention removes. That of Kafka's empty key stays,
// because a node of cluster version 3 can have left values of that key before it.
func canExpire(m batch.Message) bool { return len(m.Key) > 0 && m.IsTombstone() }

// rewrite adds the surviving messages of [from, r.end) to the chunks.
func (r *rewriter) rewrite(views []batch.View, from model.Offset) {
	if r.lastAged-r.open.FirstAged > r.maxAge {
		r.flush()
	}
	for _, v := range views {
		first, end := v.Span(from, r.end)
		if first < end {
			r.rewriteBatch(v, first, end)
		}
		if v.Next() >= r.end {
			r.flush()
		}
	}
}

// fate is what a pass does with a message.
type fate uint8

const (
	removed fate = iota
	kept
	keptTombstone // a later pass removes it
)

func (r *rewriter) fateOf(m *batch.Message, o model.Offset) fate {
	switch {
	case !r.survives(m, o):
		return removed
	case canExpire(*m):
		return keptTombstone
	}
	return kept
}

func (r *rewriter) rewriteBatch(v batch.View, first, end int) {
	fates := make([]fate, v.Count())
	err := v.Scan(r.unpack, first, end, func(i int, m *batch.Message) bool {
		fates[i] = r.fateOf(m, v.Base()+model.Offset(i))
		return true
	})
	if err != nil {
		r.add(v, nil) // its keys are unknown, so the batch survives whole
		return
	}
	if len(v) <= maxWholeBytes && !slices.Contains(fates, removed) {
		r.add(v, fates)
		return
	}
	runs, size := r.survivingRuns(v, fates)
	// The runs are not compressed, and each has a header. A topic that grew from that could pass its size limit.
	compress := v.Compression() != batch.None || size > len(v)
	slicer := batch.Slicer{Unpack: r.unpack}
	for _, run := range runs {
		part, err := slicer.Run([]batch.View{v}, v.Base()+model.Offset(run.from), v.Base()+model.Offset(run.to))
		assert.NoError(err, "messages that have been decoded can be cut out of their batch")
		r.add(part, fates[run.from:run.to])
		if compress {
			r.open.Compressed = true
		}
	}
}

// messageRun is the messages [from, to) of a batch.
type messageRun struct{ from, to int }

// survivingRuns splits the kept messages into runs that fit into a chunk, and returns their size as uncompressed
// batches. The offsets of a batch are consecutive, so a removed message also ends a run.
func (r *rewriter) survivingRuns(v batch.View, fates []fate) (runs []messageRun, total int) {
	sizeOf := func(i int) int {
		_, size := v.Entry(i)
		return int(size)
	}
	for from := 0; from < len(fates); {
		if fates[from] == removed {
			from++
			continue
		}
		size := sizeOf(from) // the first message always fits
		to := from + 1
		for to < len(fates) && fates[to] != removed && size+sizeOf(to) <= r.chunkBytes {
			size += sizeOf(to)
			to++
		}
		runs = append(runs, messageRun{from, to})
		total += batch.HeaderSize + (to-from)*batch.TableEntry + size
		from = to
	}
	return runs, total
}

// add appends a batch to the open chunk. fates are those of its messages, if it can be decoded.
func (r *rewriter) add(v batch.View, fates []fate) {
	if len(r.payload)+len(v) > r.chunkBytes {
		r.flush()
	}
	c := &r.open
	if len(r.payload) == 0 {
		*c = Chunk{FirstTime: v.AppendTime(), FirstAged: r.firstAged}
	}
	r.payload = append(r.payload, v...)
	c.End = v.Next()
	c.Bytes = uint64(len(r.payload))
	c.LastTime = v.AppendTime()
	c.LastAged = r.lastAged
	// The batches inside a compressed chunk are not compressed, so only this flag keeps them small in a later pass.
	if r.fromCompressed {
		c.Compressed = true
	}
	// A tombstone that never expires must not make a pass due.
	if i := slices.Index(fates, keptTombstone); i >= 0 {
		c.Tombstone = cmp.Or(c.Tombstone, v.Base()+model.Offset(i)+1)
	}
}

// flush completes the open chunk. It compresses the chunk if it could otherwise be larger than its source.
func (r *rewriter) flush() {
	if len(r.payload) == 0 {
		return
	}
	messages := []batch.Message{{Payload: r.payload}}
	stored := batch.Encode(messages, batch.Options{})
	if r.open.Compressed && r.pack != nil {
		packed := batch.Encode(messages, batch.Options{Compression: batch.Zstd, Pack: r.pack})
		if len(packed) < len(r.payload) {
			stored = packed
			r.open.Bytes = uint64(len(packed))
		}
	}
	r.ready = append(r.ready, built{r.open, stored})
	r.payload = r.payload[:0]
}
