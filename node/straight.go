package node

import (
	"errors"
	"slices"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/disk/segment"
)

// A large batch is written once: straight to its segment, before it is committed. The
// journal takes the record that it came in, with the place in the batch's stead, and the record
// is durable once both are synced (see tail.go). A start puts the record together again; the rest
// of the node knows nothing of it.

// flagNamed says that a record's payload begins with the names of batches that belong in
// it.
const flagNamed uint8 = 1

// name is a batch's place, and its own in the payload.
type name struct {
	at    uint64 // bytes of the payload before it
	place segment.Place
}

func codeName(c *wire.Codec, n *name) {
	wire.Uint(c, &n.at)
	wire.Uint(c, &n.place.File)
	wire.Int(c, &n.place.Position)
	head := n.place.Head[:]
	c.Bytes(&head)
	if c.Decoding && copy(n.place.Head[:], head) != len(n.place.Head) {
		c.Fail(errors.New("the header of a referenced batch is truncated"))
	}
}

// straightTo is the store to which batches of a record may go straight; nil: there is
// none that is large enough.
func (h *Host) straightTo(rec *core.JournalRecord) *store {
	limit := h.cfg.Core.Limits.StraightBytes
	if rec.Type != core.RecordReady || limit < 0 {
		return nil
	}
	for _, piece := range rec.Payload {
		if len(piece) >= limit/segment.Fewer && stamped(piece) != nil {
			st := h.store(rec.Group)
			if st != nil {
				st.deferral.getsLargeBatches = true
			}
			return st
		}
	}
	return nil
}

// stamped is the batch that a piece of a record is, if it is one.
func stamped(piece []byte) batch.View {
	if len(piece) < batch.HeaderSize {
		return nil // without formatting an error
	}
	v, err := batch.ParseHeader(piece)
	if err != nil || len(v) != len(piece) || v.StampFlags()&batch.Stamped == 0 {
		return nil
	}
	return v
}

// writeStraight writes batches to their segments, concurrently by partition, and has the records name
// them with the given flags. It returns the syncs that make them durable. The journal's lane.
func (h *Host) writeStraight(ws []*JournalWork, flags uint8) (syncs []func() error, _ error) {
	type write struct {
		op         *journalOp
		generation uint64
	}
	generation := h.log.Generation()
	var stores []*store
	var writes map[*store][]write
	for _, w := range ws {
		for i := range w.ops {
			op := &w.ops[i]
			if op.roll != 0 {
				generation = op.roll
			}
			if op.store == nil {
				continue
			}
			if writes == nil {
				writes = map[*store][]write{}
			}
			if writes[op.store] == nil {
				stores = append(stores, op.store)
			}
			writes[op.store] = append(writes[op.store], write{op, generation})
		}
	}
	works := make([]func() error, len(stores))
	syncs = make([]func() error, len(stores))
	for i, st := range stores {
		works[i] = func() error {
			for _, w := range writes[st] {
				named, err := h.nameBatches(w.op, w.generation)
				if err != nil {
					return err
				}
				if named {
					w.op.record.Flags, syncs[i] = flags, st.SyncStraight
				}
			}
			return nil
		}
	}
	err := h.together(works)
	return slices.DeleteFunc(syncs, func(sync func() error) bool { return sync == nil }), err
}

func (h *Host) together(works []func() error) error {
	if h.cfg.Together != nil && len(works) > 1 {
		return h.cfg.Together(works)
	}
	for _, work := range works {
		if err := work(); err != nil {
			return err
		}
	}
	return nil
}

func (h *Host) nameBatches(op *journalOp, generation uint64) (bool, error) {
	limits := &h.cfg.Core.Limits
	rule := segment.Rule{Batch: limits.StraightBytes, Segment: limits.SegmentBytes}
	var names []name
	var rest wire.Pieces
	at := 0
	for _, piece := range op.record.Parts {
		if v := stamped(piece); v != nil {
			place, ok, err := op.store.Straight(v, generation, rule)
			if err != nil {
				return false, err
			}
			if ok {
				names = append(names, name{uint64(at), place})
				at += len(piece)
				continue
			}
		}
		rest = append(rest, piece)
		at += len(piece)
	}
	if len(names) == 0 {
		return false, nil
	}
	c := wire.Codec{}
	wire.Slice(&c, &names, codeName)
	op.record.Payload, op.record.Parts = c.Buf, rest
	return true, nil
}

// whole is a record's payload with the batches that it names, which are read from the
// segments. Those of a replica that was removed since may be gone with it.
func (h *Host) whole(r *record.Record, removed bool) ([]byte, error) {
	if r.Flags&flagNamed == 0 {
		return r.Payload, nil
	}
	c := wire.Codec{Buf: r.Payload, Decoding: true}
	var names []name
	if wire.Slice(&c, &names, codeName); c.Err != nil {
		return nil, &record.Refused{File: journalDir, Cause: "this build cannot read a record's batch " +
			"references: " + c.Err.Error(), Advice: wipeAdvice}
	}
	size := len(c.Buf)
	for i := range names {
		n, err := batch.SizeOf(names[i].place.Head[:])
		if err != nil {
			return nil, &record.Refused{File: journalDir, Cause: err.Error(), Advice: wipeAdvice}
		}
		size += n
	}
	payload, rest := make([]byte, 0, size), c.Buf
	for i := range names {
		n := &names[i]
		before := int(n.at) - len(payload)
		if before < 0 || before > len(rest) {
			return nil, &record.Refused{File: journalDir, Cause: "a record has a batch reference outside its bounds",
				Advice: wipeAdvice}
		}
		payload, rest = append(payload, rest[:before]...), rest[before:]
		v, err := h.fetch(r, n, removed)
		if err != nil {
			return nil, err
		}
		payload = append(payload, v...)
	}
	return append(payload, rest...), nil
}

// fetch reads a batch and notes that its file is needed.
func (h *Host) fetch(r *record.Record, n *name, removed bool) ([]byte, error) {
	group := model.GroupID(r.Group)
	v, file, err := segment.Fetch(h.cfg.FS, segmentDir(group), n.place)
	var damaged *segment.Damaged
	switch {
	case errors.As(err, &damaged) && removed:
		size, _ := batch.SizeOf(n.place.Head[:]) // it was checked
		return make([]byte, size), nil
	case damaged != nil && h.repairsBatches:
		h.noteLostBatch(group, damaged)
		size, _ := batch.SizeOf(n.place.Head[:]) // it was checked
		return batch.NewPlaceholder(n.place.Head, size), nil
	case damaged != nil:
		return nil, &record.Refused{File: damaged.File, Position: damaged.Position, Cause: damaged.Cause,
			Advice: wipeAdvice}
	case err != nil:
		return nil, err
	}
	if h.named[group] == nil {
		h.named[group] = map[string]uint64{}
	}
	h.named[group][file] = max(h.named[group][file], r.Generation)
	return v, nil
}

// noteLostBatch keeps the first damage of each file for the log.
func (h *Host) noteLostBatch(group model.GroupID, d *segment.Damaged) {
	if !slices.ContainsFunc(h.lostBatches, func(l lostBatch) bool { return l.damage.File == d.File }) {
		h.lostBatches = append(h.lostBatches, lostBatch{group, d})
	}
}

// lostBatch is a batch that the journal refers to, and that the start found damaged.
type lostBatch struct {
	group  model.GroupID
	damage *segment.Damaged
}
