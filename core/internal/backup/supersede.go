package backup

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// maxUndone is how many manifests of undone histories a group keeps.
const maxUndone = 8

// errNotLeading ends a pass whose leadership was not confirmed.
var errNotLeading = fmt.Errorf("the leadership is not confirmed: %w", errMore)

// confirm succeeds once this replica has applied all that was committed before the call, and still leads.
func (w *Writer) confirm(done func(error)) {
	w.Group.Confirm(func(leading bool) {
		if !leading {
			done(errNotLeading)
			return
		}
		done(nil)
	})
}

// rewrite ends a pass and makes the next one write a manifest.
func (w *Writer) rewrite() error {
	w.hash, w.written, w.writeAt = 0, 0, 0
	return errMore
}

// supersede makes sure that a restore would choose the writer's manifest. After all data directories
// were set back to a copy, the store has manifests with indexes that the group has not reached again.
func (w *Writer) supersede(done func(error)) {
	s := w.Service
	s.List(manifestPrefix(s.Cluster, w.ID), "", listLimit, func(listed []model.ObjectInfo, err error) {
		if err != nil {
			done(err)
			return
		}
		var steps []step
		if !slices.Contains(listed, w.object) {
			steps = append(steps, w.checkManifest)
		}
		w.older = nil
		for _, o := range listed {
			switch index, _, _, ok := tier.ParseName(o.Key); {
			case !ok || o.Key == w.object.Key:
			case index < w.index:
				w.older = append(w.older, o.Key)
			default:
				steps = append(steps, w.confirm, func(done func(error)) { w.displace(o, index, done) })
			}
		}
		if len(listed) == listLimit && len(w.older) > 0 { // the rest of the listing may hold more
			steps = append(steps, w.deleteOlder, func(done func(error)) { done(errMore) })
		}
		sequence(steps, done)
	})
}

func (w *Writer) deleteOlder(done func(error)) { w.Service.Delete(w.older, done) }

// checkManifest reads the writer's manifest, which a listing has omitted.
func (w *Writer) checkManifest(done func(error)) {
	getManifest(w.Service, w.object, func(_ []byte, err error) {
		if errors.Is(err, tier.ErrLost) {
			w.retract()
			err = w.rewrite()
		}
		done(err)
	})
}

// displace removes a manifest that sorts with or after the writer's. It was listed before the
// leadership was confirmed, so an index that is not applied yet cannot be of this history.
func (w *Writer) displace(o model.ObjectInfo, index uint64, done func(error)) {
	s := w.Service
	if applied := w.Group.Applied(); index <= applied && w.index < applied {
		done(w.rewrite())
		return
	}
	getManifest(s, o, func(data []byte, err error) {
		var m manifest
		switch {
		case errors.Is(err, tier.ErrLost) && index == w.index:
			done(nil) // a corrupt attempt to write the same state
		case errors.Is(err, tier.ErrLost):
			s.Delete([]string{o.Key}, done)
		case err != nil:
			done(err)
		case index == w.index && wire.Decode(data, &m) == nil && xxhash.Sum64(m.data) == w.hash:
			done(nil) // an earlier attempt to write the same state
		default:
			w.retract()
			w.archive(o.Key, data, done)
		}
	})
}

// archive moves a manifest out of the way of restores. It stays available in case the directories
// were set back by mistake.
func (w *Writer) archive(key string, data []byte, done func(error)) {
	s := w.Service
	prefix := tier.GroupPrefix(s.Cluster, w.ID) + "undone/"
	makeRoom := func(done func(error)) {
		s.List(prefix, "", listLimit, func(listed []model.ObjectInfo, err error) {
			if err != nil || len(listed) < maxUndone {
				done(err)
				return
			}
			s.Delete([]string{listed[0].Key}, done)
		})
	}
	keep := func(done func(error)) {
		s.Put(prefix+path.Base(key), data, func(err error) {
			if errors.Is(err, tier.ErrLost) { // the key is fixed, so remove the corrupt copy before the retry
				s.Delete([]string{prefix + path.Base(key)}, func(error) { done(err) })
				return
			}
			done(err)
		})
	}
	sequence([]step{makeRoom, keep, func(done func(error)) { s.Delete([]string{key}, done) }}, func(err error) {
		if err != nil {
			done(fmt.Errorf("manifest %s, from before the data directories were set back, hides the backup: %w", key, err))
			return
		}
		s.Note(fmt.Sprintf("group %d: the backup was ahead of the cluster, so the data directories were set back or "+
			"a copy of the cluster uses the same store; moved manifest %s to %s", w.ID, key, prefix))
		done(nil)
	})
}
