package compaction

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxWholeBytes is the size up to which a batch that loses no message stays as it is, and thus compressed.
const maxWholeBytes = 4 << 20

// rewriter turns batches into chunks. It runs on worker threads, one call at a time.
type rewriter struct {
	keys       keyMap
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
		messages, _ := v.Messages(r.unpack) // a batch that cannot be decoded replaces nothing
		for i, end := v.Span(from, r.end); i < min(end, len(messages)); i++ {
			if key, o := messages[i].Key, v.Base()+model.Offset(i); len(key) > 0 && !r.keys.put(key, o) {
				r.end = o
				return
			}
		}
	}
}

// survives keeps the last message of the pass even if it is an expired tombstone: see the package's invariants.
func (r *rewriter) survives(m *batch.Message, o model.Offset) bool {
	return len(m.Key) == 0 || !r.keys.replaces(m.Key, o) && (o >= r.horizon || o == r.end-1 || !m.IsTombstone())
}

// rewrite adds the surviving messages of [from, r.end) to the chunks.
func (r *rewriter) rewrite(views []batch.View, from model.Offset) {
	if r.lastAged-r.open.FirstAged > r.maxAge {
		r.flush()
	}
	for _, v := range views {
		first, end := v.Span(from, r.end)
		if messages, err := v.Messages(r.unpack); err == nil {
			r.rewriteBatch(v, messages, first, end)
		} else if first < end {
			r.add(v, nil)
		}
		if v.Next() >= r.end {
			r.flush()
		}
	}
}

func (r *rewriter) rewriteBatch(v batch.View, messages []batch.Message, first, end int) {
	keep := make([]bool, len(messages))
	for i := first; i < end; i++ {
		keep[i] = r.survives(&messages[i], v.Base()+model.Offset(i))
	}
	if len(v) <= maxWholeBytes && !slices.Contains(keep, false) {
		r.add(v, messages)
		return
	}
	slicer := batch.Slicer{Unpack: r.unpack}
	for from := first; from < end; from++ {
		to := from
		for size := 0; to < end && keep[to] && (to == from || size+messages[to].Size() <= r.chunkBytes); to++ {
			size += messages[to].Size()
		}
		if to > from {
			// The batch has been decoded, so this cannot fail.
			run, _ := slicer.Run([]batch.View{v}, v.Base()+model.Offset(from), v.Base()+model.Offset(to))
			r.add(run, messages[from:to])
			from, r.open.Compressed = to-1, r.open.Compressed || v.Compression() != batch.None
		}
	}
}

// add appends a batch to the open chunk. messages are the batch's, if it can be decoded.
func (r *rewriter) add(v batch.View, messages []batch.Message) {
	if len(r.payload)+len(v) > r.chunkBytes {
		r.flush()
	}
	c := &r.open
	if len(r.payload) == 0 {
		*c = Chunk{FirstTime: v.AppendTime(), FirstAged: r.firstAged}
	}
	r.payload, c.Compressed = append(r.payload, v...), c.Compressed || r.fromCompressed
	c.End, c.Bytes, c.LastTime, c.LastAged = v.Next(), uint64(len(r.payload)), v.AppendTime(), r.lastAged
	if i := slices.IndexFunc(messages, func(m batch.Message) bool { return len(m.Key) > 0 && m.IsTombstone() }); i >= 0 {
		c.Tombstone = cmp.Or(c.Tombstone, v.Base()+model.Offset(i)+1)
	}
}

// flush completes the open chunk. It compresses the chunk if it would otherwise undo a publisher's compression.
func (r *rewriter) flush() {
	if len(r.payload) == 0 {
		return
	}
	messages := []batch.Message{{Payload: r.payload}}
	stored := batch.Encode(messages, batch.Options{})
	if r.open.Compressed && r.pack != nil {
		packed := batch.Encode(messages, batch.Options{Compression: batch.Zstd, Pack: r.pack})
		if len(packed) < len(r.payload) {
			stored, r.open.Bytes = packed, uint64(len(packed))
		}
	}
	r.ready = append(r.ready, built{r.open, stored})
	r.payload = r.payload[:0]
}
