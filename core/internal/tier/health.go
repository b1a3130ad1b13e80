package tier

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	markerContent = "tapedeck\n"
	// quietIntervals is how long the outcome of a write counts. Failed work is retried every interval.
	quietIntervals = 3
)

// writeHealth is the outcome of the latest writes. A store can refuse them and still serve reads.
type writeHealth struct {
	put, delete       error
	probeAt, deleteAt model.Mono // when those outcomes expire
}

// WriteProblem returns the error of the last PUT or of a recent DELETE, if that failed.
func (s *Service) WriteProblem() error {
	if s.Now() >= s.writes.deleteAt {
		return s.writes.put
	}
	return cmp.Or(s.writes.put, s.writes.delete)
}

func (s *Service) recordPut(err error) {
	if local := (*LocalError)(nil); !errors.As(err, &local) {
		s.writes.put, s.writes.probeAt = err, s.Now().Add(quietIntervals*s.Interval)
	}
}

func (s *Service) recordDelete(err error) {
	s.writes.delete, s.writes.deleteAt = err, s.Now().Add(quietIntervals*s.Interval)
}

// probeWrites tests a store to which this node has had nothing to write, by creating the marker
// again. The caller has just read the marker, so the probe cannot mark the wrong store.
func (s *Service) probeWrites(marker string) {
	if s.Now() < s.writes.probeAt {
		return
	}
	s.writes.probeAt = model.Never
	run(s, 0, func(store model.ObjectStore, _ Segments) (any, error) {
		return nil, putError(marker, store.Put(marker, bytes.NewReader([]byte(markerContent)), int64(len(markerContent))))
	}, func(_ any, err error) {
		if err != nil && s.writes.put == nil {
			s.warn(&s.warnAt, fmt.Sprintf("the object store does not accept writes, so the backup ages: %v", err))
		}
		if s.recordPut(err); err != nil {
			s.writes.probeAt = s.Now().Add(s.Interval)
		}
	})
}

func (s *Service) markerKey() string { return ClusterPrefix(s.Cluster) + "marker" }

func wrongStore(marker string) error {
	return fmt.Errorf("object %s is missing, so this is not the store that the cluster uses; "+
		"check that it is mounted, and give every node the same --object-store", marker)
}

// thenCheckMarker makes a write fail unless the store still has the marker. The store can have been
// replaced since the last health check, as by an unmount, and a segment would then be evicted although
// the cluster's store lacks it.
func (s *Service) thenCheckMarker(done func(error)) func(error) {
	key := s.markerKey()
	read := func(store model.ObjectStore, _ Segments) (int, error) { return store.Get(key, 0, make([]byte, 1)) }
	return func(err error) {
		if err != nil {
			done(err)
			return
		}
		run(s, 0, read, func(_ int, err error) {
			switch {
			case errors.Is(err, model.ErrObjectNotFound):
				err = wrongStore(key)
			case err != nil:
				err = fmt.Errorf("read object %s: %w", key, err)
			}
			done(err)
		})
	}
}

// putError describes the outcome of a PUT. An object that exists already is a success.
func putError(key string, err error) error {
	if err == nil || errors.Is(err, model.ErrObjectExists) {
		return nil
	}
	return fmt.Errorf("write object %s: %w", key, err)
}
