package backup

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/objectstore"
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

// errMore ends a pass that has deleted its share of objects.
var errMore = errors.New("more objects to delete")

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
	Catalog() model.Catalog
	Applied() uint64
	BackupState() State
}

// Writer maintains one group's manifests during one leadership.
type Writer struct {
	Service *tier.Service
	Slots   *tier.Slots
	ID      model.GroupID
	Group   Group

	Task    tier.Task
	Saved   State  // of the newest verified manifest, without Data
	Covered uint64 // the applied index up to which that manifest is current

	index, hash uint64 // of that manifest and its Data
	owned       int    // length of Settings.Owned at the last sweep
	swept       uint64 // garbageMark at the last sweep
	writeAt     model.Mono
	sweepAt     model.Mono
}

// garbageMark grows whenever objects become obsolete.
func (s *State) garbageMark() uint64 {
	return uint64(s.Start) + uint64(s.NextGroup) - uint64(len(s.Groups))
}

// Maintain starts a pass if the group has changed or a sweep is due.
func (w *Writer) Maintain() {
	s := w.Service
	if owned := len(tier.SettingsOf(w.Group.Catalog()).Owned); owned != w.owned && !w.Task.Running {
		w.owned, w.sweepAt = owned, 0
	}
	if !w.Task.Due(s) || !w.writeDue() && (w.index == 0 || s.Now() < w.sweepAt) {
		return
	}
	w.Task.Running = true
	w.Slots.Acquire(func() bool {
		steps := w.plan()
		if w.Task.Running = len(steps) > 0; !w.Task.Running {
			return false
		}
		sequence(steps, func(err error) {
			if err != nil {
				w.sweepAt = 0
			}
			if errors.Is(err, errMore) {
				err = nil
			}
			w.Task.Finish(s, w.ID, err)
			w.Slots.Release()
		})
		return true
	})
}

func (w *Writer) writeDue() bool {
	return w.Group.Applied() != w.Covered && w.Service.Now() >= w.writeAt
}

// plan returns the steps of a pass: write a manifest, delete older manifests, delete data.
func (w *Writer) plan() (steps []step) {
	s, settings := w.Service, tier.SettingsOf(w.Group.Catalog())
	if !w.Group.Leading() || settings.Restoring {
		return nil
	}
	state := w.Saved
	if w.writeDue() {
		state, steps = w.planManifest()
	}
	changed := state.garbageMark() != w.swept || w.sweepAt == 0
	sweep := changed || s.Now() >= w.sweepAt
	if len(steps) == 0 && (w.index == 0 || !sweep) {
		return nil
	}
	steps = append(steps, w.deleteListed(manifestPrefix(s.Cluster, w.ID),
		func(index, _ uint64) bool { return index < w.index }))
	if !sweep {
		return steps
	}
	w.swept, w.sweepAt = state.garbageMark(), s.Now().Add(sweepIntervals*s.Interval)
	if changed {
		w.sweepAt = s.Now().Add(sweepRepeats * s.Interval)
	}
	for _, cluster := range settings.Owned {
		steps = append(steps, w.deleteListed(manifestPrefix(cluster, w.ID), func(_, _ uint64) bool { return true }))
	}
	for _, cluster := range append([]uint64{s.Cluster}, settings.Owned...) {
		if state.Start > 0 {
			steps = append(steps, w.deleteListed(tier.DataPrefix(cluster, w.ID),
				func(_, end uint64) bool { return model.Offset(end) <= state.Start }))
		}
		if w.ID == model.MetaGroup {
			steps = append(steps, func(done func(error)) { w.deleteGroups(cluster, model.FirstPartitionGroup, done) })
		}
	}
	return steps
}

// planManifest returns the group's state and, if that has changed, the step that saves it.
func (w *Writer) planManifest() (State, []step) {
	s, index, state := w.Service, w.Group.Applied(), w.Group.BackupState()
	m := manifest{salt: w.Task.Salt, written: w.Group.Wall(), data: state.Data}
	hash := xxhash.Sum64(m.data)
	if state.Data = nil; m.data == nil || hash == w.hash {
		if w.Covered = index; m.data != nil {
			w.writeAt = s.Now().Add(s.Interval)
		}
		return w.Saved, nil
	}
	return state, []step{func(done func(error)) {
		m.write(s, w.ID, index, state.Start, func(err error) {
			if err == nil {
				w.Saved, w.Covered, w.index, w.hash, w.writeAt = state, index, index, hash, s.Now().Add(s.Interval)
			}
			done(err)
		})
	}}
}

// deleteListed deletes obsolete objects, which sort first among those with the prefix.
func (w *Writer) deleteListed(prefix string, obsolete func(first, second uint64) bool) step {
	return func(done func(error)) {
		w.Service.List(prefix, "", listLimit, func(listed []objectstore.Info, err error) {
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

// deleteGroups deletes the objects of deleted partitions, from a group id on. The catalog needs
// no tombstones for that: an id below NextGroup that it lacks belongs to a deleted partition.
func (w *Writer) deleteGroups(cluster uint64, from model.GroupID, done func(error)) {
	for from < w.Saved.NextGroup && !w.Saved.deleted(from) {
		from++
	}
	if from >= w.Saved.NextGroup {
		done(nil)
		return
	}
	prefix := tier.ClusterPrefix(cluster)
	w.Service.List(prefix, tier.GroupPrefix(cluster, from), 1, func(listed []objectstore.Info, err error) {
		if err != nil || len(listed) == 0 {
			done(err)
			return
		}
		digits, _, _ := strings.Cut(strings.TrimPrefix(listed[0].Key, prefix), "/")
		id, err := strconv.ParseUint(digits, 10, 63)
		if err != nil {
			done(nil) // the marker sorts after all groups
			return
		}
		var steps []step
		g := max(model.GroupID(id), from)
		if w.Saved.deleted(g) {
			steps = append(steps, w.deleteListed(tier.GroupPrefix(cluster, g), func(_, _ uint64) bool { return true }))
		}
		sequence(append(steps, func(done func(error)) { w.deleteGroups(cluster, g+1, done) }), done)
	})
}

func (s *State) deleted(id model.GroupID) bool {
	_, exists := slices.BinarySearchFunc(s.Groups, id,
		func(g *model.Group, id model.GroupID) int { return int(g.ID - id) })
	return !exists && id < s.NextGroup
}
