// Package simstore is an object store in memory that injects the faults that the contract of
// objectstore.Store allows, and corruption. It is not safe for concurrent use.
package simstore

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/disk/objectstore"
)

// Fault is a way in which a request can go wrong.
type Fault string

// Faults.
const (
	Failure      Fault = "store request fails"
	LostResponse Fault = "store write succeeds but reports failure"
	LatePut      Fault = "store PUT takes effect late"
	LateDelete   Fault = "store DELETE takes effect late"
	CorruptPut   Fault = "store keeps a corrupt upload"
	ShortRead    Fault = "store read is short"
	CorruptRead  Fault = "store read is corrupt"
	StaleListing Fault = "store listing is stale"

	RefusedPut    Fault = "store refuses a PUT"
	RefusedDelete Fault = "store refuses a DELETE"
)

var (
	errInjected = errors.New("simulated object store failure")
	errRefused  = fmt.Errorf("%w: access denied", objectstore.ErrConfig)
)

// Store implements objectstore.Store. The hooks may be nil.
type Store struct {
	Inject   func(Fault) bool     // decides whether a fault happens now
	Later    func(apply func())   // schedules a late write
	Deleting func(key string)     // called before an existing object is deleted
	Request  func(op, key string) // called before each request; the key of a listing is its prefix
	Gets     int                  // requests so far
	// Changed is called when a "put" or a "delete" takes effect.
	Changed func(op, key string, data []byte)

	objects map[string]object
	keys    []string           // sorted
	stale   []objectstore.Info // all objects at the last stale listing
	closed  bool
}

type object struct {
	data     []byte
	corrupt  bool
	badReads int // makes consecutive faulty reads differ
}

var _ objectstore.Store = (*Store)(nil)

// New returns an empty store without faults.
func New() *Store { return &Store{objects: map[string]object{}} }

// Clone returns a store with the same objects and no hooks.
func (s *Store) Clone() *Store {
	return &Store{objects: maps.Clone(s.objects), keys: slices.Clone(s.keys)}
}

func (s *Store) inject(f Fault) bool { return s.Inject != nil && s.Inject(f) }

func (s *Store) request(op, key string) {
	if s.Request != nil {
		s.Request(op, key)
	}
}

func (s *Store) changed(op, key string, data []byte) {
	if s.Changed != nil {
		s.Changed(op, key, data)
	}
}

func (s *Store) begin(key string) error {
	switch {
	case s.closed:
		return objectstore.ErrClosed
	case s.inject(Failure):
		return errInjected
	}
	return objectstore.ValidateKey(key)
}

func (s *Store) write(late Fault, apply func() error) error {
	if s.Later != nil && s.inject(late) {
		s.Later(func() { _ = apply() }) // nobody waits for the outcome
		return errInjected
	}
	if err := apply(); !s.inject(LostResponse) {
		return err
	}
	return errInjected
}

// Put implements objectstore.Store.
func (s *Store) Put(key string, body io.ReadSeeker, size int64) error {
	s.request("put", key)
	if err := s.begin(key); err != nil {
		return err
	}
	if s.inject(RefusedPut) {
		return errRefused
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(body, data); err != nil {
		return fmt.Errorf("read the body of %s: %w", key, err)
	}
	return s.write(LatePut, func() error {
		i, exists := slices.BinarySearch(s.keys, key)
		if exists {
			return objectstore.ErrExists
		}
		s.keys, s.objects[key] = slices.Insert(s.keys, i, key), object{data: data}
		s.changed("put", key, data)
		if size > 0 && s.inject(CorruptPut) {
			s.Corrupt(key)
		}
		return nil
	})
}

// Get implements objectstore.Store.
func (s *Store) Get(key string, offset int64, buf []byte) (int, error) {
	s.Gets++
	s.request("get", key)
	if err := s.begin(key); err != nil {
		return 0, err
	}
	o, ok := s.objects[key]
	if !ok {
		return 0, objectstore.ErrNotFound
	}
	n := copy(buf, o.data[min(offset, int64(len(o.data))):])
	switch {
	case n > 0 && s.inject(ShortRead):
		n = (n/2 + o.badReads) % n
	case n > 0 && s.inject(CorruptRead):
		buf[n-1-o.badReads%n] ^= 1
	default:
		return n, nil
	}
	o.badReads++
	s.objects[key] = o
	return n, nil
}

// List implements objectstore.Store.
func (s *Store) List(prefix, after string, limit int) ([]objectstore.Info, error) {
	s.request("list", prefix)
	if err := s.begin("list"); err != nil {
		return nil, err
	}
	listed := s.Objects(prefix)
	if s.inject(StaleListing) {
		listed, s.stale = s.stale, s.Objects("")
	}
	listed = slices.DeleteFunc(listed, func(o objectstore.Info) bool {
		return o.Key <= after || !strings.HasPrefix(o.Key, prefix)
	})
	return listed[:min(limit, len(listed))], nil
}

// Delete implements objectstore.Store.
func (s *Store) Delete(key string) error {
	s.request("delete", key)
	if err := s.begin(key); err != nil {
		return err
	}
	if s.inject(RefusedDelete) {
		return errRefused
	}
	return s.write(LateDelete, func() error {
		if _, ok := s.objects[key]; ok && s.Deleting != nil {
			s.Deleting(key)
		}
		s.Lose(key)
		s.changed("delete", key, nil)
		return nil
	})
}

// Close implements objectstore.Store.
func (s *Store) Close() error {
	s.closed = true
	return nil
}

// String implements objectstore.Store.
func (s *Store) String() string { return "sim://store" }

// Objects lists the objects with a prefix, without faults.
func (s *Store) Objects(prefix string) (listed []objectstore.Info) {
	first, _ := slices.BinarySearch(s.keys, prefix)
	for _, key := range s.keys[first:] {
		if !strings.HasPrefix(key, prefix) {
			break
		}
		listed = append(listed, objectstore.Info{Key: key, Size: int64(len(s.objects[key].data))})
	}
	return listed
}

// Has reports whether an object exists.
func (s *Store) Has(key string) bool {
	_, ok := s.objects[key]
	return ok
}

// Intact reports whether an object exists and has the content that was written.
func (s *Store) Intact(key string) bool {
	o, ok := s.objects[key]
	return ok && !o.corrupt
}

// Corrupt flips a bit in the middle of an object that exists and is not empty.
func (s *Store) Corrupt(key string) {
	data := slices.Clone(s.objects[key].data)
	data[len(data)/2] ^= 2
	s.objects[key] = object{data: data, corrupt: true}
}

// Lose removes an object without calling Deleting.
func (s *Store) Lose(key string) {
	if i, ok := slices.BinarySearch(s.keys, key); ok {
		s.keys = slices.Delete(s.keys, i, i+1)
		delete(s.objects, key)
	}
}
