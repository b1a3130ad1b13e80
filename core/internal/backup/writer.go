package backup

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const (
	// MaxWriters is how many groups of a node may write manifests and delete objects at a time.
	MaxWriters = 16
	// listLimit is the size of a listing, and thus bounds the deletions of one pass.
	listLimit = 256
	// sweepIntervals is the number of intervals between sweeps of an unchanged group. They find
	// objects that a stale listing omitted or a delayed request created.
	sweepIntervals = 360
	// sweepRepeats is how many intervals after a change the first such sweep follows.
	sweepRepeats = 6
)

// errMore ends a pass that leaves work for the next one.
var errMore = errors.New("more work remains")

// State is what a group contributes to the backup.
type State struct {
	Data []byte // nil: nothing to back up
	// Partitions: the offsets that Data covers.
	Start, End model.Offset
	// Metadata: the existing groups in order, and the id of the next one.
	Groups    []*model.Group
	NextGroup model.GroupID
}

// Group is a raft group that this node leads or has led.
type Group interface {
	Leading() bool
	Wall() model.Wall
	Catalog() call.Catalog
	Applied() uint64
	MessagesEnd() model.Offset // of a partition; 0 for other groups
	// LocalStart returns a partition's first offset on disk.
	LocalStart() model.Offset
	// Confirm calls done once the entries committed so far are applied, or the leadership is in doubt.
	Confirm(done func(leading bool))
	BackupState() State
}

// Writer maintains one group's manifests during one leadership.
type Writer struct {
	Service *tier.Service
	Slots   *tier.Slots
	ID      model.GroupID
	Group   Group

	// What a restore would return:
	Covered   uint64        // the applied index up to which the backup is current
	End       model.Offset  // of a partition
	NextGroup model.GroupID // of the catalog

	task             tier.Task
	collector        collector // of the catalog
	indexes, offsets lag
	lost             error // one of the partition's objects is missing

	// The check of the evicted objects, which can take several passes.
	evictedFrom    model.Offset // where it continues
	checkEvictedAt model.Mono

	// The newest verified manifest.
	object      model.ObjectInfo
	saved       State  // without Data, except in partitions
	index, hash uint64 // the hash is of Data; 0 while a later manifest may exist
	written     uint64 // the applied index up to which it is current
	newest      bool   // no other manifest hides it

	older   []string // manifests that it replaces
	owned   int      // length of Settings.Owned at the last sweep
	swept   uint64   // garbageMark at the last sweep
	writeAt model.Mono
	sweepAt model.Mono
}

// Problem returns why the group's backup is incomplete or cannot be maintained, or nil.
func (w *Writer) Problem() error { return cmp.Or(w.lost, w.task.Err, w.collector.task.Err) }

// LacksObject reports whether the last check has found an object lost, and could not upload it again.
func (w *Writer) LacksObject() bool { return w.lost != nil }

// Age returns how long the oldest change that is not in the backup has waited for this writer.
func (w *Writer) Age() time.Duration {
	return max(w.indexes.age(w.Service.Now()), w.offsets.age(w.Service.Now()))
}

// NoteWaiting takes the age of the message at an offset, which was appended before this leadership.
func (w *Writer) NoteWaiting(offset model.Offset, age time.Duration) {
	if w.End <= offset {
		w.offsets.backdate(w.Service.Now().Add(-age))
	}
}

// WriteNow lets the next pass write a manifest, even if the last one is recent.
func (w *Writer) WriteNow() { w.writeAt = 0 }

// Has reports whether a restore would use a manifest with the entries up to an index and the messages below an offset.
func (w *Writer) Has(index uint64, end model.Offset) bool {
	return w.newest && w.Covered >= index && w.saved.End >= end
}

// promise publishes what the writer's manifest holds. The caller knows that a restore would choose it.
func (w *Writer) promise() {
	w.NextGroup = w.saved.NextGroup
	if w.newest, w.Covered, w.End = true, w.written, w.saved.End; w.lost != nil {
		w.End = 0
	}
}

func (w *Writer) retract() { w.newest, w.Covered, w.End, w.NextGroup = false, 0, 0, 0 }

// garbageMark grows whenever objects become obsolete.
func (s *State) garbageMark() uint64 {
	return uint64(s.Start) + uint64(s.NextGroup) - uint64(len(s.Groups))
}

// Maintain starts a pass if the group has changed or a sweep is due.
func (w *Writer) Maintain() {
	s, settings := w.Service, tier.SettingsOf(w.Group.Catalog())
	w.indexes.update(s.Now(), w.Covered, w.Group.Applied())
	w.offsets.update(s.Now(), uint64(w.End), uint64(w.Group.MessagesEnd()))
	if owned := len(settings.Owned); owned != w.owned && !w.task.Running {
		w.owned, w.sweepAt = owned, 0
	}
	w.collect()
	if !settings.Marked || !w.task.Due(s) || !w.writeDue() && (w.index == 0 || s.Now() < w.sweepAt) {
		return
	}
	w.task.Running = true
	w.Slots.Acquire(func() bool {
		steps := w.plan()
		if w.task.Running = len(steps) > 0; !w.task.Running {
			return false
		}
		sequence(steps, func(err error) {
			if err != nil {
				w.sweepAt = 0
			}
			if errors.Is(err, errMore) {
				err = nil
			}
			w.task.Finish(s, w.ID, err)
			w.Slots.Release()
		})
		return true
	})
}

func (w *Writer) writeDue() bool {
	return w.Group.Applied() != w.written && w.Service.Now() >= w.writeAt
}

// plan returns the steps of a pass: write a manifest, check that a restore would use it, delete
// older manifests, delete data.
func (w *Writer) plan() (steps []step) {
	s, settings := w.Service, tier.SettingsOf(w.Group.Catalog())
	if !w.Group.Leading() || settings.Restoring {
		return nil
	}
	state := w.saved
	if w.writeDue() {
		state, steps = w.planManifest()
	}
	changed := state.garbageMark() != w.swept || w.sweepAt == 0
	sweep := changed || s.Now() >= w.sweepAt
	if len(steps) == 0 && (w.index == 0 || !sweep) {
		return nil
	}
	if sweep && state.End > 0 {
		steps = append(steps, w.checkObjects)
	}
	steps = append(steps, w.supersede, func(done func(error)) {
		w.promise()
		w.deleteOlder(done)
	})
	if !sweep {
		return steps
	}
	w.swept, w.sweepAt = state.garbageMark(), s.Now().Add(sweepIntervals*s.Interval)
	if changed {
		w.sweepAt = s.Now().Add(sweepRepeats * s.Interval)
	}
	return append(steps, w.planSweep(&state, settings.Owned)...)
}

// planSweep returns the steps that delete what a manifest no longer needs.
func (w *Writer) planSweep(state *State, owned []uint64) (steps []step) {
	own := w.Service.Cluster
	if w.ID == model.MetaGroup {
		return []step{func(done func(error)) {
			w.collector.release(w.Service, w.saved, owned)
			w.collect()
			done(nil)
		}}
	}
	for _, cluster := range owned {
		if w.ID >= model.FirstPartitionGroup {
			steps = append(steps, w.deleteListed(manifestPrefix(cluster, w.ID), func(_, _ uint64) bool { return true }))
		}
	}
	for _, cluster := range append([]uint64{own}, owned...) {
		if state.Start > 0 {
			steps = append(steps, w.deleteListed(tier.DataPrefix(cluster, w.ID),
				func(_, end uint64) bool { return model.Offset(end) <= state.Start }))
		}
	}
	return steps
}

// planManifest returns the group's state and, if that has changed, the steps that save it.
func (w *Writer) planManifest() (_ State, steps []step) {
	s, index, state := w.Service, w.Group.Applied(), w.Group.BackupState()
	m := manifest{salt: w.task.Salt, written: w.Group.Wall(), data: state.Data}
	hash := xxhash.Sum64(m.data)
	if hash == w.hash {
		if w.written = index; m.data != nil {
			w.writeAt = s.Now().Add(s.Interval)
		}
		if w.newest {
			w.promise()
		}
		return w.saved, nil
	}
	if w.ID < model.FirstPartitionGroup {
		state.Data = nil
	} else if m.data == nil {
		steps = append(steps, w.confirm, w.checkStillEmpty)
	}
	return state, append(steps, func(done func(error)) {
		w.hash = 0
		m.write(s, w.ID, index, state.Start, func(o model.ObjectInfo, err error) {
			if err == nil {
				w.object, w.saved, w.index, w.hash, w.written, w.newest = o, state, index, hash, index, false
			}
			if err == nil && m.data != nil {
				w.writeAt = s.Now().Add(s.Interval)
			}
			done(err)
		})
	})
}

// checkStillEmpty keeps a leader that has missed a restore from hiding the imported manifest.
func (w *Writer) checkStillEmpty(done func(error)) {
	if w.Group.BackupState().Data != nil {
		done(errMore)
		return
	}
	done(nil)
}

// checkObjects finds out whether the store has lost objects of the saved log. It uploads those again
// whose messages are on disk.
func (w *Writer) checkObjects(done func(error)) {
	s := w.Service
	var b tier.Backup
	if err := wire.Decode(w.saved.Data, &b); err != nil {
		done(err)
		return
	}
	local := w.Group.LocalStart()
	repair := tier.Repair{Group: w.ID, Refs: b.Log.Refs, From: max(local, b.Log.Start), To: b.End, Lost: w.setLost}
	steps := []step{func(done func(error)) { s.Repair(repair, done) }}
	if b.Log.Start < local {
		steps = append(steps,
			func(done func(error)) { w.checkEvicted(b.Log, local, done) },
			func(done func(error)) { s.CheckFirst(w.ID, b.Log, done) })
	}
	sequence(steps, func(err error) {
		switch {
		case err == nil:
			w.lost = nil
		case errors.Is(err, tier.ErrLost):
			w.setLost(err)
			w.sweepAt = min(w.sweepAt, s.Now().Add(sweepRepeats*s.Interval))
			err = nil
		}
		done(err)
	})
}

// checkEvicted continues the check of the objects below an offset. It does not pass a lost object, so that
// each sweep reports it. A complete check pauses, because retention can cause a sweep in every interval.
func (w *Writer) checkEvicted(log tier.Log, local model.Offset, done func(error)) {
	s := w.Service
	if s.Now() < w.checkEvictedAt && w.lost == nil {
		w.sweepAt = min(w.sweepAt, w.checkEvictedAt)
		done(nil)
		return
	}
	s.CheckEvicted(w.ID, log.Refs, max(w.evictedFrom, log.Start), local, func(next model.Offset, err error) {
		if next < local {
			w.evictedFrom = next
			w.checkEvictedAt = 0
			w.sweepAt = min(w.sweepAt, s.Now().Add(sweepRepeats*s.Interval))
		} else {
			w.evictedFrom = 0
			w.checkEvictedAt = s.Now().Add(sweepIntervals * s.Interval)
		}
		done(err)
	})
}

func (w *Writer) setLost(err error) {
	w.lost = fmt.Errorf("the backup is incomplete: %w", err)
	w.End = 0
}

// deleteListed deletes obsolete objects, which sort first among those with the prefix.
func (w *Writer) deleteListed(prefix string, obsolete func(first, second uint64) bool) step {
	return func(done func(error)) {
		w.Service.List(prefix, "", listLimit, func(listed []model.ObjectInfo, err error) {
			if err != nil {
				done(err)
				return
			}
			var keys []string
			for _, o := range listed {
				if first, second, _, ok := tier.ParseName(o.Key); ok && obsolete(first, second) {
					keys = append(keys, o.Key)
				}
			}
			w.Service.Delete(keys, func(err error) {
				if err == nil && len(keys) > listLimit/2 {
					err = errMore
				}
				done(err)
			})
		})
	}
}
