package node

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/segment"
)

// Small batches wait in memory before they are written to their segment. The journal has them, and readers get
// them from memory, so waking a thread to write each one is unnecessary. Any other operation on the partition's
// segments ends the wait.

const (
	maxDeferredStoreBytes = 64 << 10
	maxDeferral           = 10 * time.Second
)

// deferral describes the operations that are queued for a store.
type deferral struct {
	bytes  int  // of the appends
	urgent bool // such as when they are not all appends, or an earlier attempt has left some

	// getsLargeBatches lasts until the next sync. A large batch can be written in place only if the ones before it are.
	getsLargeBatches bool
	// dueAt is set while the store is in Host.deferred.
	dueAt model.Mono
}

func (d *deferral) add(op core.Effect) {
	a, isAppend := op.(core.SegmentAppend)
	d.bytes += len(a.Batch)
	d.urgent = d.urgent || !isAppend || batch.IsPlaceholder(a.Batch) // its repair waits for the write
}

// reset follows the start of a work on the store's lane.
func (d *deferral) reset(opsRemain, syncs bool) {
	d.bytes, d.urgent = 0, opsRemain
	d.getsLargeBatches = d.getsLargeBatches && !syncs
}

// maxDeferredBytes bounds the waiting batches of all partitions, far below the point of backpressure.
func (h *Host) maxDeferredBytes() int64 { return h.cfg.Core.Limits.SegmentQueueBytes / 8 }

// deferWrites lets a store's queued operations wait, and reports whether they can.
func (h *Host) deferWrites(st *store) bool {
	d := &st.deferral
	isAwaited := d.urgent || d.getsLargeBatches || len(st.syncs) > 0
	hasRoom := h.spacious && d.bytes < maxDeferredStoreBytes && h.queued < h.maxDeferredBytes()
	if isAwaited || !hasRoom {
		return false
	}
	if d.dueAt == 0 {
		d.dueAt = h.env.Now().Mono.Add(maxDeferral)
		h.deferred = append(h.deferred, st)
	}
	return true
}

// writeOverdue ends the waits that have lasted long enough. It needs no timer, because heartbeats cause steps.
func (h *Host) writeOverdue() {
	for len(h.deferred) > 0 && h.deferred[0].deferral.dueAt <= h.env.Now().Mono {
		st := h.deferred[0]
		h.deferred[0] = nil
		h.deferred = h.deferred[1:]
		st.deferral.dueAt = 0
		if len(st.ops) > 0 && h.stores[st.group] == st {
			st.deferral.urgent = true
			h.runStore(st)
		}
	}
}

// queueReader reads a store, followed by the batches that were queued for it when the read began.
type queueReader struct {
	stored          reader
	group           model.GroupID
	writing, queued []core.Effect
}

func (r queueReader) Read(offset model.Offset, maxBytes int) ([]byte, error) {
	run, err := r.stored.Read(offset, maxBytes)
	if len(run) > 0 || err != nil {
		return run, err
	}
	for v := range r.batches {
		if v.Base() > offset || (len(run) > 0 && len(run)+len(v) > maxBytes) {
			break
		}
		switch {
		case v.Next() <= offset:
		case !batch.IsPlaceholder(v):
			run, offset = append(run, v...), v.Next()
		case len(run) == 0:
			return nil, r.damaged(v)
		default:
			return run, nil
		}
	}
	return run, nil
}

func (r queueReader) ReadAt(t model.Wall) ([]byte, error) {
	run, err := r.stored.ReadAt(t)
	if len(run) > 0 || err != nil {
		return run, err
	}
	for v := range r.batches {
		if v.AppendTime() < t {
			continue
		}
		if batch.IsPlaceholder(v) {
			return nil, r.damaged(v)
		}
		return slices.Clone(v), nil
	}
	return nil, nil
}

// damaged is the result of reading a placeholder that has no file yet.
func (r queueReader) damaged(v batch.View) error {
	return &segment.Damaged{File: segmentDir(r.group), Cause: placeholderCause, Offset: v.Base(), End: v.Next()}
}

// batches yields the appends up to the first other operation, which may end a segment or void what follows.
func (r queueReader) batches(yield func(batch.View) bool) {
	for _, ops := range [][]core.Effect{r.writing, r.queued} {
		for _, op := range ops {
			if a, isAppend := op.(core.SegmentAppend); !isAppend || !yield(a.Batch) {
				return
			}
		}
	}
}
