package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/segment"
)

// store is a partition's segments with the operations that wait for them.
// Operations run in order; one that fails for want of space stays first, and
// everything behind it waits: its messages are in the journal and in memory.
type store struct {
	*segment.Store
	group   model.GroupID
	ops     []core.Effect // queued; the shard thread's
	running bool          // a work of this store is on its lane
	syncing bool          // the disk is waited for beside it: only appends may run
	removed bool          // its files are gone; set on the lane, read after it
	touched bool          // it is in Host.touched
	dirty   bool          // written since the last sync
	rebuilt uint64        // indexes made anew that were told of
	syncs   []func(error) // wait for everything queued before them
	// below is up to where segments are to go once a durable manifest no longer
	// names them; 0: nothing is.
	below model.Offset

	writing  []core.Effect // the operations of the work that is running
	deferral deferral
}

// isDurable reports whether everything that was asked of the store is on disk.
func (st *store) isDurable() bool { return len(st.ops) == 0 && !st.running && !st.syncing && !st.dirty }

type reader interface {
	Read(offset model.Offset, maxBytes int) ([]byte, error)
	ReadAt(t model.Wall) ([]byte, error)
}

// scrubReader reads files by their names.
type scrubReader struct{ *segment.Store }

func (r scrubReader) Read(offset model.Offset, maxBytes int) ([]byte, error) {
	return r.Scrub(offset, maxBytes)
}

func segmentDir(g model.GroupID) string { return "segments/" + strconv.FormatUint(uint64(g), 10) }

// segment queues an operation; Step runs what was queued, one work per store.
func (h *Host) segment(e core.Effect) {
	var g model.GroupID
	switch e := e.(type) {
	case core.SegmentAppend:
		g = e.Group
	case core.SegmentRoll:
		g = e.Group
	case core.SegmentDrop:
		g = e.Group
	case core.SegmentReset:
		g = e.Group
	case core.SegmentSkip:
		g = e.Group
	case core.SegmentMissing:
		g = e.Group
	case core.SegmentSync:
		g = e.Group
	case core.SegmentRepair:
		g = e.Group
	}
	st := h.store(g)
	if st == nil {
		return
	}
	if drop, ok := e.(core.SegmentDrop); ok {
		st.below = max(st.below, drop.Before)
		return
	}
	if a, ok := e.(core.SegmentAppend); ok {
		h.countQueued(a.Batch, 1)
	}
	if _, ok := e.(core.SegmentRepair); ok {
		st.SetLogStart(h.localStart(g))
	}
	st.deferral.add(e)
	st.ops = append(st.ops, e)
	if !st.touched {
		st.touched = true
		h.touched = append(h.touched, st)
	}
}

// dropSegments lets go of what a checkpoint that is durable by now no longer
// names. What a crash keeps from going goes when the store is opened.
func (h *Host) dropSegments(marks []core.SegmentMark) {
	for _, m := range marks {
		st := h.stores[m.Group]
		if st == nil || st.below == 0 {
			continue
		}
		st.ops = append(st.ops, core.SegmentDrop{Group: m.Group, Before: min(st.below, m.Start)})
		st.deferral.urgent = true
		if m.Start >= st.below {
			st.below = 0
		}
		h.runStore(st)
	}
}

// store opens a new partition's store at its first use. A folder that cannot be
// made is an error of the disk that stops the node.
func (h *Host) store(g model.GroupID) *store {
	if st := h.stores[g]; st != nil {
		return st
	}
	s, err := segment.Open(h.cfg.FS, segmentDir(g), 0, 0, nil)
	if err != nil {
		h.fatal(fmt.Errorf("open the segments of group %d: %w", g, err))
		return nil
	}
	st := &store{Store: s, group: g}
	st.deferral.urgent = true // the first batch creates the files, which a burst of delayed writes should not do
	h.stores[g] = st
	return st
}

// runStore sends what is queued to the store's lane, one visit at a time. Who waits
// for a sync waits for that visit alone, however much comes behind it: under load a
// moment without work may never be.
func (h *Host) runStore(st *store) {
	ops, syncs := st.ops, st.syncs
	if st.syncing {
		ops, syncs = appends(ops), nil // the next sync begins when this one is done
	}
	if st.running || len(ops) == 0 && len(syncs) == 0 || h.deferWrites(st) {
		return
	}
	st.ops, st.syncs = dropFirst(st.ops, len(ops)), dropFirst(st.syncs, len(syncs))
	st.deferral.reset(len(st.ops) > 0, len(syncs) > 0)
	if len(ops) == 0 && !st.dirty {
		settle(syncs, nil)
		return
	}
	st.running, st.dirty, st.writing = true, false, ops
	h.env.Run(Lane{LaneSegment, st.group}, func() func() {
		done, answers, err := st.carryOut(ops)
		var rest func() error
		if err == nil && len(syncs) > 0 && !st.removed {
			rest, err = st.BeginSync()
		}
		return func() {
			for _, op := range ops[:done] {
				if a, ok := op.(core.SegmentAppend); ok {
					h.countQueued(a.Batch, -1)
				}
			}
			st.running, st.dirty, st.writing = false, st.dirty || rest == nil, nil
			if rest != nil {
				h.finishSync(st, rest, syncs)
				syncs = nil
			}
			h.ranStore(st, ops[done:], answers, syncs, err)
			h.checkBehind()
		}
	})
}

// dropFirst returns a queue without its first n items. Even an empty slice of the same array would
// keep those items, and the batches and checkpoints that they refer to, in memory.
func dropFirst[T any](queue []T, n int) []T {
	if n == 0 {
		return queue
	}
	return append([]T(nil), queue[n:]...)
}

// appends is what of the operations comes before any other kind.
func appends(ops []core.Effect) []core.Effect {
	for i, op := range ops {
		if _, ok := op.(core.SegmentAppend); !ok {
			return ops[:i:i]
		}
	}
	return ops[:len(ops):len(ops)]
}

// finishSync waits for the disk beside the store's lane: with many partitions that
// takes long, and appends go on.
func (h *Host) finishSync(st *store, rest func() error, syncs []func(error)) {
	st.syncing = true
	h.env.Run(Lane{LaneSync, st.group}, func() func() {
		err := rest()
		return func() {
			st.syncing = false
			if err != nil {
				h.fatal(fmt.Errorf("sync the segments of group %d: %w", st.group, err))
				return
			}
			settle(syncs, nil)
			h.runStore(st)
		}
	})
}

// settle tells those who waited for a sync.
func settle(syncs []func(error), err error) {
	for _, f := range syncs {
		f(err)
	}
}

// carryOut does what was asked, in order, until something fails or the store is gone.
func (st *store) carryOut(ops []core.Effect) (done int, answers []core.Event, err error) {
	for _, op := range ops {
		switch op := op.(type) {
		case core.SegmentSync:
			answers = append(answers, core.SegmentDone{ID: op.ID, Err: diskError(st.Sync())})
		case core.SegmentRepair:
			failure := st.Restore(op.Offset, op.Batch)
			answers = append(answers, core.RepairDone{Group: op.Group, Err: diskError(failure), Damage: damage(failure)})
		case core.SegmentAppend:
			err = st.do(op)
			if err == nil && batch.IsPlaceholder(op.Batch) {
				answers = st.reportPlaceholder(answers, op.Batch)
			}
		case core.SegmentMissing:
			answers, err = st.appendMissing(answers, op.To)
		default:
			err = st.do(op)
		}
		if err != nil {
			break
		}
		if done++; st.removed {
			break
		}
	}
	return done, answers, err
}

// appendMissing leaves a gap up to an offset, and adds the event that starts its repair.
func (st *store) appendMissing(events []core.Event, to model.Offset) ([]core.Event, error) {
	if to <= st.End() {
		return events, nil // an earlier copy has come further
	}
	if err := st.AppendMissing(to); err != nil {
		return events, err
	}
	gaps := st.Gaps()
	return append(events, core.SegmentDamaged{Group: st.group, Damage: *damage(gaps[len(gaps)-1])}), nil
}

const placeholderCause = "the journal referred to a damaged batch"

// reportPlaceholder adds the event that starts the repair of a placeholder. Adjacent ones share an event.
func (st *store) reportPlaceholder(events []core.Event, v batch.View) []core.Event {
	_, err := st.Read(v.Base(), 1)
	found := damage(err)
	if found == nil {
		return events // a copy has stored the batch already
	}
	found.Cause = placeholderCause
	if n := len(events); n > 0 {
		last, ok := events[n-1].(core.SegmentDamaged)
		if ok && last.Damage.File == found.File && last.Damage.End == found.Offset {
			last.Damage.End = found.End
			events[n-1] = last
			return events
		}
	}
	return append(events, core.SegmentDamaged{Group: st.group, Damage: *found})
}

func (st *store) do(op core.Effect) error {
	switch op := op.(type) {
	case core.SegmentAppend:
		// What a replay or a copy brings again is there already: committed
		// batches are the same wherever they come from.
		if v := batch.View(op.Batch); v.Next() <= st.End() {
			return nil
		}
		return st.Append(op.Batch)
	case core.SegmentRoll:
		if op.At < st.End() {
			return nil
		}
		return st.Roll(op.At)
	case core.SegmentSkip:
		if op.To <= st.End() {
			return nil
		}
		return st.Reset(op.To)
	case core.SegmentDrop:
		return st.Drop(op.Before)
	case core.SegmentReset:
		if op.Remove {
			st.removed = true
			return st.Remove()
		}
		return st.Reset(op.At)
	}
	panic("not an operation of a store")
}

// ranStore goes on with what came meanwhile. Out of space, what is left waits
// for the next operation or checkpoint to try again; any other error stops the node,
// and a sync that failed does whatever its error was: what it was for may be gone.
func (h *Host) ranStore(st *store, left []core.Effect, answers []core.Event, syncs []func(error), err error) {
	if len(left) > 0 {
		st.ops, st.deferral.urgent = slices.Concat(left, st.ops), true
	}
	for _, ev := range answers {
		h.Step(ev)
	}
	switch {
	case st.removed && err != nil:
		// Its folder's sync failed: nothing made in it from now on can be relied on.
		h.fatal(fmt.Errorf("remove the segments of group %d: %w", st.group, err))
	case st.removed:
		// What a checkpoint waited for is gone: there is nothing left to lose.
		settle(append(syncs, st.syncs...), nil)
		h.beginAgain(st)
	case st.Broken() != nil:
		h.fatal(fmt.Errorf("write the segments of group %d: %w", st.group, st.Broken()))
	case err != nil && !errors.Is(err, disk.ErrNoSpace):
		h.fatal(fmt.Errorf("write the segments of group %d: %w", st.group, err))
	case err != nil:
		settle(syncs, err)
		h.noSpace()
		if h.letGo(st) {
			h.runStore(st)
		}
	default:
		settle(syncs, nil)
		h.runStore(st)
	}
}

// letGo forgets what was to be written before the store is emptied or removed, and says
// whether there was something: what makes room must not wait for what finds none.
func (h *Host) letGo(st *store) bool {
	kept, had := []core.Effect(nil), len(st.ops)
	reset := false
	for _, op := range slices.Backward(st.ops) {
		switch op := op.(type) {
		case core.SegmentReset:
			reset = true
		case core.SegmentAppend:
			if reset {
				h.countQueued(op.Batch, -1)
				continue
			}
		case core.SegmentRoll, core.SegmentDrop, core.SegmentMissing:
			if reset {
				continue
			}
		}
		kept = append(kept, op)
	}
	slices.Reverse(kept)
	st.ops = kept
	return len(kept) < had
}

// beginAgain forgets a store that was removed. A new replica of the group may have
// come to this node already: what is queued behind the removal is for its store.
func (h *Host) beginAgain(st *store) {
	delete(h.stores, st.group)
	if len(st.ops) == 0 {
		return
	}
	if next := h.store(st.group); next != nil {
		next.ops, next.deferral.urgent = st.ops, true
		h.runStore(next)
	}
}

// syncStore runs then once everything queued for the store so far is durable.
func (h *Host) syncStore(st *store, then func(error)) {
	st.syncs = append(st.syncs, then)
	h.runStore(st)
}

func (h *Host) sortedStores() []*store {
	out := make([]*store, 0, len(h.stores))
	for _, g := range slices.Sorted(maps.Keys(h.stores)) {
		out = append(out, h.stores[g])
	}
	return out
}

// localStart is the first offset that a partition needs on disk, or 0 if its replica is gone.
func (h *Host) localStart(g model.GroupID) model.Offset {
	if r := h.Shard().Replica(g); r != nil {
		return r.Machine().(*partition.Machine).LocalStart()
	}
	return 0
}

func (h *Host) read(id uint64, g model.GroupID, scrub bool, read func(reader) ([]byte, error)) {
	st := h.stores[g]
	var source reader
	var start model.Offset
	if st != nil {
		var files reader = st.Store
		if scrub {
			files = scrubReader{st.Store}
		}
		source = queueReader{stored: files, group: g, writing: st.writing, queued: st.ops}
		start = h.localStart(g)
	}
	h.env.Run(Lane{Kind: LaneRead}, func() func() {
		ev := core.ReadDone{ID: id}
		if st != nil {
			st.SetLogStart(start)
			data, err := read(source)
			ev.Data, ev.Err, ev.Damage = data, diskError(err), damage(err)
		}
		return func() {
			if st != nil {
				h.noticeRebuilt(st)
			}
			h.Step(ev)
		}
	})
}

// damage says which batches an error is about, if it is about any.
func damage(err error) *core.SegmentDamage {
	var d *segment.Damaged
	if !errors.As(err, &d) {
		return nil
	}
	return &core.SegmentDamage{Offset: d.Offset, End: d.End, File: d.File, Position: d.Position, Cause: d.Cause,
		Denied: d.Denied()}
}

// noticeRebuilt tells of indexes that were found broken. They were made anew
// from the batches, and a sync writes them: now, for a checkpoint that brings one
// may be long in coming to a node where nothing happens.
func (h *Host) noticeRebuilt(st *store) {
	n := st.Rebuilt()
	if n == st.rebuilt || h.stores[st.group] != st {
		return
	}
	st.rebuilt, st.dirty = n, true
	h.syncStore(st, func(error) {})
	h.notice("group %d: rebuilt a corrupt segment index", st.group)
}

// diskError puts an error of the disk into a client's terms.
func diskError(err error) *model.Error {
	var damaged *segment.Damaged
	switch {
	case err == nil:
		return nil
	case errors.As(err, &damaged):
		return model.Errorf(model.DataLoss, "%v", err)
	case errors.Is(err, disk.ErrNoSpace):
		return model.Reasoned(model.ResourceExhausted, model.ReasonDiskFull, 0, "%v", err)
	}
	return model.Errorf(model.Unavailable, "%v", err)
}
