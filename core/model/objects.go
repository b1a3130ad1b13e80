package model

import (
	"errors"
	"io"
)

// Errors of an ObjectStore on which the core acts. Package disk/objectstore has the others.
var (
	// ErrObjectNotFound means that the store is reachable and has no object with the key. Readers
	// report it as data loss, so a missing bucket or root directory must be ErrConfig instead.
	ErrObjectNotFound = errors.New("object not found")
	// ErrObjectExists means that Put found an object with the key and left it unchanged.
	ErrObjectExists = errors.New("object already exists")
)

// ObjectStore is a flat set of immutable objects. Keys are relative to the store's root.
//
// Methods block and are safe for concurrent use, also by several processes. An
// implementation makes one attempt per call and bounds it with a timeout; retries and
// backoff are up to the caller. Errors never contain credentials.
//
// After a temporary error, the outcome of a Put or Delete is unknown: it may have taken
// effect, or may take effect at any later time.
type ObjectStore interface {
	// Put creates an object from the size bytes of body, which is positioned at its start
	// and may be rewound. The object appears whole or not at all, and is durable and
	// visible to Get when Put returns nil. An existing object is not replaced: the error
	// wraps ErrObjectExists. Only an S3 server without conditional writes replaces it, so callers
	// must give a key one content. If body fails or is short, no object is created. Put does
	// not use body after it returns.
	Put(key string, body io.ReadSeeker, size int64) error
	// Get reads the bytes at offset into buf, which is not empty, with one request. If the
	// object ends first, Get returns fewer bytes, possibly none, and no error. Callers verify
	// both length and content.
	Get(key string, offset int64, buf []byte) (int, error)
	// List returns the first limit (at least 1) objects whose keys start with prefix and are
	// greater than after, in byte order. A shorter result means that there are no more.
	// Neither prefix nor after has to be a valid key. A listing may be stale: it can omit
	// new objects and include deleted ones.
	List(prefix, after string, limit int) ([]ObjectInfo, error)
	// Delete removes an object. Deleting a missing object succeeds.
	Delete(key string) error
	// Close aborts calls that wait for the network. Later calls fail with ErrClosed.
	Close() error
	// String returns the store's URL without credentials.
	String() string
}

// ObjectInfo describes an object in a listing.
type ObjectInfo struct {
	Key  string
	Size int64 // bytes
}
