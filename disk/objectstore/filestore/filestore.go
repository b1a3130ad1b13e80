// Package filestore implements objectstore.Store in a directory, which several processes
// may share. The file system must support hard links.
//
// Put writes and fsyncs a temporary file, links it to its key, and fsyncs the directories
// up to the root. Unlike a rename, a link never replaces an object. System calls cannot be
// interrupted, so the timeouts of a network file system are those of its mount.
package filestore

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/tapedeck/tapedeck/disk/objectstore"
)

const (
	uploadDir = ".uploads"
	// staleAfter is the time without a write after which a temporary file counts as abandoned.
	staleAfter = time.Hour
	// syncBytes limits the unsynced data of an upload, which would delay the fsyncs of a
	// journal on the same disk.
	syncBytes = 4 << 20
	// linkAttempts bounds the retries when Delete removes an empty directory during a Put.
	linkAttempts = 16
)

// Store is a directory of objects.
type Store struct {
	root      string
	slots     chan struct{} // one per running call, which has at most one file open
	closed    chan struct{}
	closeOnce sync.Once
	fsync     func(*os.File) error
}

// Open returns the store in dir, and creates dir if its parent exists. The store keeps at
// most maxFiles files open; further calls wait.
func Open(dir string, maxFiles int) (*Store, error) {
	root, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	s := &Store{root: root, slots: make(chan struct{}, max(maxFiles, 1)), closed: make(chan struct{}),
		fsync: (*os.File).Sync}
	if err = os.Mkdir(root, 0o750); err == nil {
		err = s.syncDir(filepath.Dir(root))
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("%w: %w", objectstore.ErrConfig, err)
	}
	return s, nil
}

func (s *Store) path(key string) string { return filepath.Join(s.root, filepath.FromSlash(key)) }

// run calls op within the descriptor limit, and classifies its error.
func (s *Store) run(op func() error) error {
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-s.closed:
	}
	if s.isClosed() {
		return objectstore.ErrClosed
	}
	err := op()
	// The root is checked after a success too: without it, a listing would seem empty.
	switch info, rootErr := os.Stat(s.root); {
	case errors.Is(rootErr, fs.ErrNotExist), rootErr == nil && !info.IsDir():
		return fmt.Errorf("%w: there is no directory %s", objectstore.ErrConfig, s.root)
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: %w", objectstore.ErrConfig, err)
	case rootErr != nil:
		return rootErr
	}
	return err
}

func (s *Store) isClosed() bool {
	select {
	case <-s.closed:
		return true
	default:
		return false
	}
}

// Put implements objectstore.Store.
func (s *Store) Put(key string, body io.ReadSeeker, size int64) error {
	if err := objectstore.ValidateKey(key); err != nil {
		return err
	}
	return s.run(func() error {
		s.removeStaleUploads()
		temp := uploadDir + "/" + rand.Text()
		defer func() { _ = os.Remove(s.path(temp)) }()
		if err := s.write(temp, body, size); err != nil {
			return fmt.Errorf("put %s: %w", key, err)
		}
		linkErr := s.link(temp, key)
		if linkErr != nil && !errors.Is(linkErr, fs.ErrExist) {
			return linkErr
		}
		// The writer of an existing object may have crashed before this step.
		for dir := key; dir != "."; {
			dir = path.Dir(dir)
			if err := s.syncDir(s.path(dir)); err != nil {
				return err
			}
		}
		if linkErr != nil {
			return fmt.Errorf("put %s: %w", key, objectstore.ErrExists)
		}
		return nil
	})
}

func (s *Store) write(name string, body io.Reader, size int64) error {
	if err := s.makeParents(name); err != nil {
		return err
	}
	f, err := os.OpenFile(s.path(name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640)
	if err != nil {
		return err
	}
	for more := true; more && err == nil; more = size > 0 {
		if s.isClosed() {
			err = objectstore.ErrClosed
		} else if _, err = io.CopyN(f, body, min(size, syncBytes)); err == nil {
			err = s.fsync(f)
		}
		size -= syncBytes
	}
	return errors.Join(err, f.Close())
}

func (s *Store) link(temp, key string) (err error) {
	for range linkAttempts {
		if err = s.makeParents(key); err == nil {
			err = os.Link(s.path(temp), s.path(key))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return err
}

// makeParents differs from os.MkdirAll in that it never recreates a missing root.
func (s *Store) makeParents(key string) error {
	for i, c := range key {
		if c != '/' {
			continue
		}
		if err := os.Mkdir(s.path(key[:i]), 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

func (s *Store) syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(s.fsync(f), f.Close())
}

// removeStaleUploads cleans up after crashed processes. The next Put retries any failure.
func (s *Store) removeStaleUploads() {
	entries, _ := os.ReadDir(s.path(uploadDir))
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > staleAfter {
			_ = os.Remove(s.path(uploadDir + "/" + e.Name()))
		}
	}
}

// Get implements objectstore.Store.
func (s *Store) Get(key string, offset int64, buf []byte) (n int, err error) {
	if err := objectstore.ValidateKey(key); err != nil {
		return 0, err
	}
	err = s.run(func() error {
		f, err := os.Open(s.path(key))
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("get %s: %w", key, objectstore.ErrNotFound)
		}
		if err != nil {
			return err
		}
		if n, err = f.ReadAt(buf, offset); errors.Is(err, io.EOF) {
			err = nil
		}
		return errors.Join(err, f.Close())
	})
	return n, err
}

// Delete implements objectstore.Store. It also removes directories that become empty.
func (s *Store) Delete(key string) error {
	if err := objectstore.ValidateKey(key); err != nil {
		return err
	}
	return s.run(func() error {
		if err := os.Remove(s.path(key)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		// Without the fsync, a crash could bring back a manifest whose objects are gone.
		for dir := path.Dir(key); dir != "."; dir = path.Dir(dir) {
			_ = syscall.Rmdir(s.path(dir)) // fails unless it is empty
			if err := s.syncDir(s.path(dir)); !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return s.syncDir(s.root)
	})
}

// Close implements objectstore.Store.
func (s *Store) Close() error {
	s.closeOnce.Do(func() { close(s.closed) })
	return nil
}

// String implements objectstore.Store.
func (s *Store) String() string { return (&url.URL{Scheme: "file", Path: s.root}).String() }
