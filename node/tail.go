package node

import (
	"errors"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/disk/segment"
)

// The journal and the segments that its records refer to are synced at the
// same time. A crash can therefore leave a record without its batch. That is a torn write if nothing
// shows that the record was durable, and corruption otherwise.
//
// The node uses these flags of a journal record:
//
//   - 1 (flagNamed): the payload begins with references to batches stored directly in segments. On a
//     start record, 1 discards the records after its sequence.
//   - 3 (with flagUnsynced): those batches are synced together with the record. A missing or corrupt batch
//     makes the record invalid, so damage to the last write before a crash counts as a torn write.

// flagUnsynced accompanies flagNamed if the batches were not yet durable when the record was written.
const flagUnsynced uint8 = 2

// writeBatches writes the large batches of journal work to their segments. It returns the syncs that
// remain to be done with the journal's.
func (h *Host) writeBatches(ws []*JournalWork) (syncs []func() error, err error) {
	if h.onlyAppends(ws) {
		return h.writeStraight(ws, flagNamed|flagUnsynced)
	}
	if syncs, err = h.writeStraight(ws, flagNamed); err != nil {
		return nil, err
	}
	return nil, h.together(syncs)
}

// onlyAppends reports whether the work is nothing but records. A new generation
// would witness the records before it.
func (h *Host) onlyAppends(ws []*JournalWork) bool {
	for _, w := range ws {
		for i := range w.ops {
			if w.ops[i].version == (compat.Directory{}) { // other operations have no version
				return false
			}
		}
	}
	return true
}

// unsyncedBatches returns the batches of a record that may not be durable.
func unsyncedBatches(r *record.Record) (names []name) {
	if r.Flags == flagNamed|flagUnsynced {
		wire.Slice(&wire.Codec{Buf: r.Payload, Decoding: true}, &names, codeName) // whole reports any error
	}
	return names
}

// completeRecords is the record.TailCheck that keeps the records before the first missing batch.
// A replica that a kept record removes needs no batches.
func (h *Host) completeRecords(tail []record.Record) (keep int, _ error) {
	keep, removed := len(tail), map[uint64]bool{}
	for i := len(tail) - 1; i >= 0; i-- {
		r := &tail[i]
		removed[r.Group] = removed[r.Group] || r.Type == uint8(core.RecordDrop)
		for _, n := range unsyncedBatches(r) {
			_, _, err := segment.Fetch(h.cfg.FS, segmentDir(model.GroupID(r.Group)), n.place)
			switch _, missing := errors.AsType[*segment.Damaged](err); {
			case missing && !removed[r.Group]:
				keep = i
				clear(removed)
			case !missing && err != nil:
				return 0, err
			}
		}
	}
	return keep, nil
}

// recoverTail is completeRecords, and makes the batches of the kept records durable.
func (h *Host) recoverTail(tail []record.Record) (int, error) {
	keep, err := h.completeRecords(tail)
	for i := range tail[:keep] {
		for _, n := range unsyncedBatches(&tail[i]) {
			err := segment.Rewrite(h.cfg.FS, segmentDir(model.GroupID(tail[i].Group)), n.place)
			if _, removed := errors.AsType[*segment.Damaged](err); err != nil && !removed {
				return 0, err
			}
		}
	}
	return keep, err
}
