// Package objectstore defines the interface to the object store that holds a cluster's
// tiered segments and backups. All nodes of a cluster use the same store.
package objectstore

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

// Errors that implementations wrap. Any other error is temporary, and callers retry.
var (
	ErrNotFound = model.ErrObjectNotFound
	ErrExists   = model.ErrObjectExists
	// ErrConfig means that an operator has to act: the bucket or directory does not exist,
	// or the store rejected the credentials or lacks a feature.
	ErrConfig = errors.New("object store is misconfigured")
	// ErrInvalidKey means that the key fails ValidateKey.
	ErrInvalidKey = errors.New("invalid object key")
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("object store is closed")
)

// Store is a flat set of immutable objects. The core asks for operations on it, and states their contract.
type Store = model.ObjectStore

// Info describes an object in a listing.
type Info = model.ObjectInfo

// maxKeyBytes is the maximum length of a key.
const maxKeyBytes = 255

// ValidateKey checks that key consists of slash-separated, non-empty elements of the
// characters a-z 0-9 . _ - that do not start with a dot. Callers also never use one key
// as the directory of another, so a store can map keys to files.
func ValidateKey(key string) error {
	if len(key) > maxKeyBytes {
		return fmt.Errorf("%w: %d bytes exceed the maximum of %d", ErrInvalidKey, len(key), maxKeyBytes)
	}
	for element := range strings.SplitSeq(key, "/") {
		if element == "" || element[0] == '.' || strings.Trim(element, "abcdefghijklmnopqrstuvwxyz0123456789._-") != "" {
			return fmt.Errorf("%w: %q", ErrInvalidKey, key)
		}
	}
	return nil
}
