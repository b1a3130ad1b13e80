package tier

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	maxUploads = 8 // at a time, per node
	// getAttempts is how often a download is tried. An object counts as lost only if all
	// attempts fail in the same way, since a response can be damaged in transit.
	getAttempts = 3
	// checkTimeout is how long a health check may take before the store counts as unavailable.
	checkTimeout = 5 * time.Second
	warnInterval = 10 * time.Second
)

// ErrLost is wrapped by the error for an object that is missing or corrupt.
var ErrLost = errors.New("is missing or corrupt")

// Segments reads a run of checked batches from a partition's local files.
type Segments = func(offset model.Offset, maxBytes int) ([]byte, error)

// Job makes at most one request to the store. It runs outside the step and changes no shared state.
type Job = func(store model.ObjectStore, local Segments) (any, error)

// Config is the configuration of a Service.
type Config struct {
	CacheBytes  int
	BlockBytes  int           // target size of a block
	ObjectBytes int64         // maximum size of an object's batches, unless it has only one
	PageEntries int           // Refs per page, at least 2
	Interval    time.Duration // between health checks and manifests, and the maximum backoff

	Now   func() model.Mono
	Start func(id uint64, g model.GroupID, job Job) // g selects the job's Segments
	Note  func(text string)                         // logs a warning
	Info  func(text string)
}

// Stats are counters since the start, except for CacheBytes.
type Stats struct {
	CacheBytes             int
	CacheHits, CacheMisses uint64
	UploadedBytes          uint64
	Failures               uint64 // of background work
	LostReads              uint64
}

// Service is a node's access to the object store.
type Service struct {
	Config
	Stats   Stats
	Cluster uint64 // set by Check

	jobs    map[uint64]func(any, error)
	lastJob uint64
	uploads Slots
	cache   cache
	streams streams

	pageRetryAt map[string]model.Mono // by the key of a lost page that could not be derived

	marked    bool  // the store has the cluster's marker
	unmarked  bool  // the store has answered that it lacks the marker, which the catalog records
	problem   error // of the last health check
	writes    writeHealth
	checking  bool
	checkedAt model.Mono // start of the last health check
	suspect   bool       // a request failed since then
	warnAt    model.Mono // the earliest next warning
	lostAt    model.Mono // the same for lost objects
}

// New returns a Service.
func New(cfg Config) *Service {
	return &Service{Config: cfg, jobs: map[uint64]func(any, error){}, uploads: Slots{Free: maxUploads},
		cache:   cache{entries: map[cacheKey]*entry{}, next: model.Never},
		streams: streams{byGroup: map[model.GroupID][]*stream{}}, pageRetryAt: map[string]model.Mono{}}
}

func run[T any](s *Service, g model.GroupID, job func(model.ObjectStore, Segments) (T, error), done func(T, error)) {
	s.lastJob++
	s.jobs[s.lastJob] = func(result any, err error) {
		value, ok := result.(T)
		assert.That(ok || result == nil, "a job ends with its own result, or with none")
		done(value, err)
	}
	s.Start(s.lastJob, g, func(store model.ObjectStore, local Segments) (any, error) { return job(store, local) })
}

// Done takes the outcome of a Job.
func (s *Service) Done(id uint64, result any, err error) {
	done := s.jobs[id]
	delete(s.jobs, id)
	s.suspect = s.suspect || err != nil
	done(result, err)
}

// get downloads and verifies adjacent blocks.
func (s *Service) get(key string, blocks []block, done func([]byte, error)) {
	var attempt func(n int, damage error)
	attempt = func(n int, damage error) {
		run(s, 0, func(store model.ObjectStore, _ Segments) ([]byte, error) { return getBlocks(store, key, blocks) },
			func(data []byte, err error) {
				var wrong mismatch
				switch {
				case n > 1 && !errors.Is(err, damage):
					damage = nil
				case errors.As(err, &wrong):
					damage = wrong
				case errors.Is(err, model.ErrObjectNotFound) && s.marked:
					damage = model.ErrObjectNotFound
				}
				switch {
				case err == nil:
					done(data, nil)
				case n < getAttempts && s.problem == nil:
					attempt(n+1, damage)
				case n == getAttempts && damage != nil:
					done(nil, fmt.Errorf("object %s %w: %w", key, ErrLost, damage))
				default:
					done(nil, fmt.Errorf("read object %s: %w", key, err))
				}
			})
	}
	attempt(1, nil)
}

// Get downloads and verifies a whole object, bypassing the cache.
func (s *Service) Get(key string, size int64, hash uint64, done func([]byte, error)) {
	s.get(key, []block{{to: max(size, 1), hash: hash}}, done)
}

// Put creates a small object and verifies it.
func (s *Service) Put(key string, data []byte, done func(error)) {
	s.put(0, key, []block{{to: int64(len(data)), hash: xxhash.Sum64(data)}}, int64(len(data)),
		func(Segments) io.ReadSeeker { return bytes.NewReader(data) }, done)
}

// put creates an object, or finds that it exists, and verifies its blocks and the store that has it.
func (s *Service) put(g model.GroupID, key string, blocks []block, size int64, body func(Segments) io.ReadSeeker,
	done func(error)) {
	if key != s.markerKey() {
		done = s.thenCheckMarker(done)
	}
	run(s, g, func(store model.ObjectStore, local Segments) (any, error) {
		return nil, putError(key, store.Put(key, body(local), size))
	},
		func(_ any, err error) {
			if s.recordPut(err); err != nil {
				done(err)
				return
			}
			s.verify(key, blocks, done)
		})
}

func (s *Service) verify(key string, blocks []block, done func(error)) {
	part := span(blocks, min(requestBlocks*s.BlockBytes, s.CacheBytes/4/maxUploads))
	s.get(key, part, func(_ []byte, err error) {
		if err != nil || len(part) == len(blocks) {
			done(err)
			return
		}
		s.verify(key, blocks[len(part):], done)
	})
}

// List calls the store's List.
func (s *Service) List(prefix, after string, limit int, done func([]model.ObjectInfo, error)) {
	run(s, 0, func(store model.ObjectStore, _ Segments) ([]model.ObjectInfo, error) {
		return store.List(prefix, after, limit)
	}, done)
}

// Delete deletes objects in order and stops at the first error.
func (s *Service) Delete(keys []string, done func(error)) {
	if len(keys) == 0 {
		done(nil)
		return
	}
	run(s, 0, func(store model.ObjectStore, _ Segments) (any, error) { return nil, store.Delete(keys[0]) },
		func(_ any, err error) {
			if err != nil {
				err = fmt.Errorf("delete object %s: %w", keys[0], err)
			}
			if s.recordDelete(err); err != nil {
				done(err)
				return
			}
			s.Delete(keys[1:], done)
		})
}

// Ready reports whether the store is reachable and is the one that the rest of the cluster uses.
func (s *Service) Ready() bool { return s.marked && s.problem == nil }

// IsOtherStore reports whether the store's last answer was that it lacks the marker which the cluster has written.
// A failed request changes nothing.
func (s *Service) IsOtherStore() bool { return s.unmarked }

// Problem returns the error of the last health check.
func (s *Service) Problem() error { return s.problem }

// Check reads the cluster's marker if a health check is due. If the catalog does not say that the
// marker exists, the metadata leader creates it.
func (s *Service) Check(cluster uint64, settings model.Tiering, leadsMetadata bool) {
	s.Cluster = cluster
	age := s.Now().Sub(s.checkedAt)
	if s.checking && age >= checkTimeout {
		s.setProblem(fmt.Errorf("no response within %v", checkTimeout))
	}
	if s.checking || s.Ready() && !s.suspect && age < s.Interval {
		return
	}
	s.checking, s.suspect, s.checkedAt = true, false, s.Now()
	key := s.markerKey()
	finish := func(err error) {
		s.checking, s.marked = false, s.marked || err == nil
		s.setProblem(err)
	}
	run(s, 0, func(store model.ObjectStore, _ Segments) (int, error) { return store.Get(key, 0, make([]byte, 1)) },
		func(_ int, err error) {
			switch {
			case err == nil:
				s.unmarked = false
				finish(nil)
				s.probeWrites(key)
			case !errors.Is(err, model.ErrObjectNotFound):
				finish(err)
			case settings.Marked:
				s.marked = false
				s.unmarked = true
				finish(wrongStore(key))
			case leadsMetadata:
				s.Put(key, []byte(markerContent), finish)
			default:
				// The store works. An earlier error would keep this node from leading the metadata and writing the marker.
				s.checking = false
				s.setProblem(nil)
			}
		})
}

func (s *Service) setProblem(err error) {
	switch {
	case err != nil && s.problem == nil:
		s.Note(fmt.Sprintf("the object store is unavailable, so uploads wait and reads of evicted messages fail: %v", err))
	case err == nil && s.problem != nil:
		s.Info("the object store is available again")
	}
	s.problem = err
}

// ReportLost counts and logs a read that failed because an object that is still in use is lost.
func (s *Service) ReportLost(err error) {
	s.Stats.LostReads++
	s.warn(&s.lostAt, err.Error())
}

func (s *Service) warn(notBefore *model.Mono, text string) {
	if s.Now() >= *notBefore {
		*notBefore = s.Now().Add(warnInterval)
		s.Note(text)
	}
}
