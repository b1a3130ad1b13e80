// Package objectstore defines the interface to the object store that holds a cluster's
// tiered segments and backups. All nodes of a cluster use the same store.
package objectstore

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// Errors that implementations wrap. Any other error is temporary, and callers retry.
var (
	// ErrNotFound means that the store is reachable and has no object with the key. Readers
	// report it as data loss, so a missing bucket or root directory must be ErrConfig instead.
	ErrNotFound = errors.New("object not found")
	// ErrExists means that Put found an object with the key and left it unchanged.
	ErrExists = errors.New("object already exists")
	// ErrConfig means that an operator has to act: the bucket or directory does not exist,
	// or the store rejected the credentials or lacks a feature.
	ErrConfig = errors.New("object store is misconfigured")
	// ErrInvalidKey means that the key fails ValidateKey.
	ErrInvalidKey = errors.New("invalid object key")
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("object store is closed")
)

// Store is a flat set of immutable objects. Keys are relative to the store's root.
//
// Methods block and are safe for concurrent use, also by several processes. An
// implementation makes one attempt per call and bounds it with a timeout; retries and
// backoff are up to the caller. Errors never contain credentials.
//
// After a temporary error, the outcome of a Put or Delete is unknown: it may have taken
// effect, or may take effect at any later time.
type Store interface {
	// Put creates an object from the size bytes of body, which is positioned at its start
	// and may be rewound. The object appears whole or not at all, and is durable and
	// visible to Get when Put returns nil. An existing object is not replaced: the error
	// wraps ErrExists. Only an S3 server without conditional writes replaces it, so callers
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
	List(prefix, after string, limit int) ([]Info, error)
	// Delete removes an object. Deleting a missing object succeeds.
	Delete(key string) error
	// Close aborts calls that wait for the network. Later calls fail with ErrClosed.
	Close() error
	// String returns the store's URL without credentials.
	String() string
}

// Info describes an object in a listing.
type Info struct {
	Key  string
	Size int64 // bytes
}

// MaxKeyBytes is the maximum length of a key.
const MaxKeyBytes = 255

// ValidateKey checks that key consists of slash-separated, non-empty elements of the
// characters a-z 0-9 . _ - that do not start with a dot. Callers also never use one key
// as the directory of another, so a store can map keys to files.
func ValidateKey(key string) error {
	if len(key) > MaxKeyBytes {
		return fmt.Errorf("%w: %d bytes exceed the maximum of %d", ErrInvalidKey, len(key), MaxKeyBytes)
	}
	for element := range strings.SplitSeq(key, "/") {
		if element == "" || element[0] == '.' || strings.Trim(element, "abcdefghijklmnopqrstuvwxyz0123456789._-") != "" {
			return fmt.Errorf("%w: %q", ErrInvalidKey, key)
		}
	}
	return nil
}
