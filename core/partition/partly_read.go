package partition

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
)

// endsWith reports whether a read that starts in a batch gets no further one.
func (r *reader) endsWith(v batch.View) bool { return r.end <= v.Next() || len(v) >= r.maxBytes }

// servePartlyRead answers a read from the node's cache of partly read batches, and reports whether it could.
func (m *Machine) servePartlyRead(h group.Host, r *reader) bool {
	if r.deleted { // a copy or a repair must find out what the segments hold
		return false
	}
	v := h.PartlyRead().Find(m.cfg.Topic, m.cfg.Partition, r.offset)
	if v == nil || !r.endsWith(v) {
		return false
	}
	m.give(h, r, m.result(v, v.Next()))
	return true
}

// keepPartlyRead caches a run that is one large batch, of which the reader takes a part. bufferBytes is the memory
// that the run keeps alive. It returns the run, or an equal one.
func (m *Machine) keepPartlyRead(h group.Host, r *reader, run []byte, bufferBytes int) []byte {
	v, err := batch.ParseHeader(run)
	if err != nil || len(v) != len(run) || len(v) < nodelimit.MinPartlyReadBytes {
		return run
	}
	takesPart := r.offset > v.Base() || r.end < v.Next()
	isFromSegment := r.offset >= m.st.localStart() // the object store has a cache of its own
	if !takesPart || !isFromSegment {
		return run
	}
	return h.PartlyRead().Add(m.cfg.Topic, m.cfg.Partition, v, bufferBytes)
}
