package node

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/disk"
)

// A part of the disk is held back in a file, so that there is room for the
// journal's next file and the next manifest when others fill the disk: with them
// acks, deletes and retention go on, and make room. The file goes when free space
// falls below half of Limits.FreeLow, at the start, too, or a write finds no space, and
// is made again when there is as much above FreeHigh. The shard is never told of that
// space, so messages cannot take it.

const (
	reserveFile = "RESERVE"
	reservePart = 1 << 20 // written at a time
)

// reserve is the host's view of that file; the shard thread's.
type reserve struct {
	there   bool // the file exists, whole
	busy    bool // it is being made or removed
	changed bool // so the next report of free space may be out of date
}

// findReserve lets one go that is of another size: a crash came while it was made, and
// it would be taken for a whole one for good.
func (h *Host) findReserve() error {
	files, err := h.cfg.FS.ReadDir(".")
	if err != nil {
		return fmt.Errorf("check the disk space reserve: %w", err)
	}
	for _, f := range files {
		switch {
		case f.Name() != reserveFile:
		case f.Size() == h.cfg.ReserveBytes:
			h.reserve.there = true
		default:
			if err := h.cfg.FS.Remove(reserveFile); err != nil {
				return fmt.Errorf("remove an incomplete disk space reserve: %w", err)
			}
		}
	}
	return nil
}

// letGoAtStart removes a reserve before the start writes anything, when others
// filled the disk while the node was down: what the start writes has that room.
func (h *Host) letGoAtStart() error {
	if err := h.findReserve(); err != nil || !h.reserve.there {
		return err
	}
	if free, err := h.cfg.FS.Free(); err != nil || free >= h.cfg.Core.Limits.FreeLow/2 {
		return nil // who cannot be asked is taken to have room: the writes will tell
	}
	if err := h.cfg.FS.Remove(reserveFile); err != nil {
		return fmt.Errorf("release the disk space reserve: %w", err)
	}
	h.reserve.there = false
	h.notice("the disk is nearly full: released the reserve of %d bytes", h.cfg.ReserveBytes)
	return nil
}

// diskSpace looks after the reserve and lets writes that found no space try again. It returns
// the event for the shard, or false while the reserve's part in the measurement is unknown.
func (h *Host) diskSpace(free uint64) (ev core.DiskSpace, ok bool) {
	if free > 0 && h.reserve.busy {
		return ev, false
	}
	if free > 0 && h.reserve.changed {
		h.reserve.changed = false
		if now, err := h.cfg.FS.Free(); err == nil {
			free = now
		}
	}
	ev = core.DiskSpace{Free: free, Queued: uint64(h.queued)}
	if !h.reserve.there {
		ev.Free -= min(free, uint64(h.cfg.ReserveBytes))
	}
	h.spacious = ev.Free >= h.cfg.Core.Limits.FreeHigh+uint64(h.maxDeferredBytes())
	switch {
	case free < h.cfg.Core.Limits.FreeLow/2:
		h.releaseReserve()
	case ev.Free >= h.cfg.Core.Limits.FreeHigh:
		h.makeReserve()
	}
	if free > 0 {
		h.retryStores()
	}
	return ev, true
}

// retryStores runs the stores that have queued work. It sorts only those, because there may be many idle ones.
func (h *Host) retryStores() {
	var waiting []*store
	for _, st := range h.stores { // order: sorted below
		if len(st.ops) > 0 || len(st.syncs) > 0 {
			waiting = append(waiting, st)
		}
	}
	slices.SortFunc(waiting, func(a, b *store) int { return cmp.Compare(a.group, b.group) })
	for _, st := range waiting {
		h.runStore(st)
	}
}

// noSpace is what a write met: the shard hears of it before the next look at the
// disk would tell.
func (h *Host) noSpace() {
	h.releaseReserve()
	h.Step(core.DiskSpace{})
}

func (h *Host) releaseReserve() {
	if !h.reserve.there || h.reserve.busy {
		return
	}
	h.reserve.busy, h.reserve.changed = true, true
	h.env.Run(Lane{Kind: LaneCheckpoint}, func() func() {
		err := h.cfg.FS.Remove(reserveFile)
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		return func() {
			h.reserve.busy, h.reserve.there = false, err != nil
			if err == nil {
				h.notice("the disk is nearly full: released the reserve of %d bytes", h.cfg.ReserveBytes)
			}
		}
	})
}

// makeReserve fills the file. What does not fit is given back.
func (h *Host) makeReserve() {
	if h.cfg.ReserveBytes == 0 || h.reserve.there || h.reserve.busy {
		return
	}
	h.reserve.busy, h.reserve.changed = true, true
	h.env.Run(Lane{Kind: LaneCheckpoint}, func() func() {
		err := fill(h.cfg.FS, reserveFile, h.cfg.ReserveBytes)
		if err != nil {
			_ = h.cfg.FS.Remove(reserveFile) // it is tried again with more space
		}
		return func() {
			h.reserve.busy, h.reserve.there = false, err == nil
			if err != nil {
				h.notice("cannot create the disk space reserve: %v", err)
			}
		}
	})
}

func fill(f disk.FS, name string, size int64) error {
	file, err := f.Create(name)
	if err != nil {
		return err
	}
	part := noise(min(reservePart, size))
	for at := int64(0); at < size && err == nil; at += int64(len(part)) {
		_, err = file.WriteAt(part[:min(int64(len(part)), size-at)], at)
	}
	if err == nil {
		err = file.Sync()
	}
	if cerr := file.Close(); err == nil {
		err = cerr
	}
	return err
}

// noise is what no file system makes smaller: of zeros one that compresses keeps next
// to nothing, and they would hold no room.
func noise(n int64) []byte {
	b := make([]byte, 0, n+8)
	for z := uint64(1); int64(len(b)) < n; {
		z ^= z << 13
		z ^= z >> 7
		z ^= z << 17
		b = binary.LittleEndian.AppendUint64(b, z)
	}
	return b[:n]
}

// fullAdvice is what to do when a node stops, or does not start, for want of space.
const fullAdvice = "free space on the disk or enlarge it, then start this node again; " +
	"acknowledged messages are on a quorum of replicas, but keep this directory: it is the only copy of topics with " +
	"one replica"

// advised adds to an error of a full disk what to do.
func advised(err error) error {
	if errors.Is(err, disk.ErrNoSpace) {
		return fmt.Errorf("%w; %s", err, fullAdvice)
	}
	return err
}

// fatal ends the node.
func (h *Host) fatal(err error) { h.env.Fatal(advised(err)) }

func (h *Host) notice(format string, args ...any) {
	h.logNote(core.Note{Text: fmt.Sprintf(format, args...)})
}

func (h *Host) logNote(note core.Note) {
	if h.cfg.Notice != nil {
		h.cfg.Notice(note.Text)
	}
	if h.cfg.Log != nil {
		h.cfg.Log(note)
	}
}
