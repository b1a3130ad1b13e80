package node

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk"
)

// checkpoint is one under way. It waits for the journal's new generation and for
// the segments it accounts for; then the state is written, then the manifest
// that names it, then what the old manifest named goes.
type checkpoint struct {
	core.Checkpoint
	waiting int // stores not yet durable, plus one for the journal
	durable uint64
	err     error
	pacer   syncPacer
}

func (h *Host) startCheckpoint(e core.Checkpoint) {
	var unsynced []*store
	for _, m := range e.Segments {
		if st := h.stores[m.Group]; st != nil && !st.isDurable() {
			unsynced = append(unsynced, st)
		}
	}
	h.cp = &checkpoint{Checkpoint: e, waiting: 1 + len(unsynced),
		pacer: newSyncPacer(unsynced, h.env.Now().Mono, &h.cfg.Core)}
	h.journal(journalOp{barrier: h.cp})
}

// syncForCheckpoint starts the syncs of segments that are due. It needs no timer, because heartbeats cause steps.
func (h *Host) syncForCheckpoint() {
	cp := h.cp
	if cp == nil {
		return
	}
	// On a disk that fills, the space that the checkpoint releases matters more than latency.
	for _, st := range cp.pacer.takeDue(h.env.Now().Mono, !h.spacious) {
		if h.stores[st.group] != st {
			h.reached(cp, nil) // it was removed, so nothing is left to lose
			continue
		}
		h.syncStore(st, func(err error) { h.reached(cp, err) })
	}
}

func (h *Host) journalReached(cp *checkpoint, durable uint64) {
	cp.durable = durable
	h.reached(cp, nil)
}

func (h *Host) reached(cp *checkpoint, err error) {
	if err != nil && cp.err == nil {
		cp.err = err
	}
	if cp.waiting--; cp.waiting > 0 || h.cp != cp {
		return
	}
	if cp.err != nil {
		h.finishCheckpoint(cp, manifest{}, nil, cp.err)
		return
	}
	next := manifest{self: h.manifest.self, checkpoint: h.manifest.checkpoint + 1,
		generation: cp.Generation, durable: cp.durable}
	old := h.manifest
	stores := h.sortedStores()
	h.env.Run(Lane{Kind: LaneCheckpoint}, func() func() {
		err := writeCheckpoint(h.cfg.FS, next, old, cp.Pieces)
		if err == nil {
			err = h.saveOpenSegments(stores)
		}
		var freed []*store
		if err == nil {
			freed = slices.DeleteFunc(stores, func(st *store) bool { return !st.Settled(next.generation) })
		}
		return func() { h.finishCheckpoint(cp, next, freed, err) }
	})
}

func writeCheckpoint(f disk.FS, next, old manifest, state wire.Pieces) error {
	if err := writeFile(f, checkpointFile(next.checkpoint), state...); err != nil {
		return err
	}
	if err := writeFile(f, manifestFile, wire.Encode(&next)); err != nil {
		return err
	}
	if old.checkpoint == 0 {
		return nil
	}
	if err := f.Remove(checkpointFile(old.checkpoint)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the previous checkpoint: %w", err)
	}
	return nil
}

// finishCheckpoint tells the core. Without space it is tried again later; the
// old manifest still stands, and the journal keeps what it needs. The freed
// stores have files that only the old journal needed.
func (h *Host) finishCheckpoint(cp *checkpoint, next manifest, freed []*store, err error) {
	h.cp = nil
	switch {
	case err == nil:
		h.manifest = next
		h.journal(journalOp{drop: next.generation})
		for _, st := range freed {
			if h.stores[st.group] == st {
				st.dirty = true
				h.syncStore(st, func(error) {}) // it frees what the journal named; an idle node has no other sync
			}
		}
		h.dropSegments(cp.Segments)
	case !errors.Is(err, disk.ErrNoSpace):
		h.fatal(fmt.Errorf("write a checkpoint: %w", err))
		return
	}
	if err != nil {
		h.noSpace()
	}
	h.Step(core.CheckpointDone{ID: cp.ID, Err: diskError(err)})
}
