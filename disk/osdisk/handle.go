package osdisk

import (
	"cmp"
	"io/fs"
	"os"
	"slices"
	"sync"
)

// handle is a disk.File that borrows its descriptor from a fileCache.
type handle struct {
	cache *fileCache
	// flushMu excludes Sync during a background fsync. The kernel reports a writeback error
	// only once, so a concurrent Sync could succeed although data was lost.
	flushMu sync.RWMutex

	// Guarded by cache.mu. file does not change while the handle is pinned.
	path           string // empty after the file was removed
	flag           int
	file           *osFile // nil while evicted
	opening        bool
	closed         bool
	pins           int
	idle           lruLinks // in cache.clean or cache.dirty
	writes, synced uint64   // completed writes, and how many of them an fsync has covered
	syncErr        error    // the first failed fsync; every later Sync returns it
}

// use pins a handle that has a descriptor. The caller holds cache.mu.
func (h *handle) use() {
	h.pins++
	h.idle.remove()
}

func (h *handle) idleList() *lru {
	if h.synced < h.writes {
		return &h.cache.dirty
	}
	return &h.cache.clean
}

// pin gives h a descriptor until unpin. The caller holds cache.mu, which is released in between.
func (h *handle) pin(wait bool) error {
	c := h.cache
	for h.opening {
		c.changed.Wait()
	}
	if h.closed {
		return &fs.PathError{Op: "use", Path: h.path, Err: fs.ErrClosed}
	}
	if h.file == nil {
		h.opening = true
		file, err := c.openDescriptor(h.path, h.flag, wait)
		h.opening = false
		c.changed.Broadcast()
		if err != nil {
			return err
		}
		h.file = &osFile{File: file}
	}
	h.use()
	return nil
}

// unpin ends a use. The last user of a closed handle closes the descriptor and gets that error.
// The caller holds cache.mu, which is released in between.
func (h *handle) unpin() (err error) {
	c := h.cache
	h.pins--
	switch {
	case h.pins > 0:
	case h.closed:
		c.mu.Unlock()
		err = h.file.Close() // slow if it frees the blocks of a removed file
		c.mu.Lock()
		c.used--
		if h.path == "" {
			c.unlinked--
		}
	case h.path != "":
		h.idleList().push(h)
	}
	c.changed.Broadcast()
	return err
}

// unregister removes h from cache.byPath. The caller holds cache.mu.
func (h *handle) unregister() {
	byPath := h.cache.byPath
	byPath[h.path] = slices.DeleteFunc(byPath[h.path], func(other *handle) bool { return other == h })
	if len(byPath[h.path]) == 0 {
		delete(byPath, h.path)
	}
}

func (h *handle) acquire() error {
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	return h.pin(true)
}

func (h *handle) release(wrote bool) {
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	if wrote {
		h.writes++
	}
	_ = h.unpin()
}

// ReadAt implements disk.File.
func (h *handle) ReadAt(p []byte, off int64) (int, error) {
	if err := h.acquire(); err != nil {
		return 0, err
	}
	defer h.release(false)
	return h.file.ReadAt(p, off)
}

// WriteAt implements disk.File.
func (h *handle) WriteAt(p []byte, off int64) (int, error) {
	if err := h.acquire(); err != nil {
		return 0, err
	}
	defer h.release(true)
	return h.file.WriteAt(p, off)
}

// Truncate implements disk.File.
func (h *handle) Truncate(size int64) error {
	if err := h.acquire(); err != nil {
		return err
	}
	defer h.release(true)
	return h.file.Truncate(size)
}

// Size implements disk.File.
func (h *handle) Size() (int64, error) {
	if err := h.acquire(); err != nil {
		return 0, err
	}
	defer h.release(false)
	return h.file.Size()
}

// Sync implements disk.File.
func (h *handle) Sync() error {
	h.cache.beginSync()
	defer h.cache.endSync()
	if err := h.acquire(); err != nil {
		return err
	}
	defer h.release(false)
	h.flushMu.RLock()
	defer h.flushMu.RUnlock()
	return h.syncWith(h.cache.syncs.sync)
}

// flush makes a pinned handle evictable and unpins it. The next Sync reports any error.
func (h *handle) flush() {
	h.flushMu.Lock()
	_ = h.syncWith(h.cache.syncs.fsync)
	h.flushMu.Unlock()
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	h.cache.flushing--
	_ = h.unpin()
}

func (h *handle) syncWith(fsync func(*os.File) error) error {
	h.cache.mu.Lock()
	covered := h.writes
	h.cache.mu.Unlock()
	err := full(fsync(h.file.File))
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	h.synced, h.syncErr = max(h.synced, covered), cmp.Or(h.syncErr, err)
	return h.syncErr
}

// Close implements disk.File.
func (h *handle) Close() error {
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	if h.closed {
		return &fs.PathError{Op: "close", Path: h.path, Err: fs.ErrClosed}
	}
	h.closed = true
	h.unregister()
	if h.file == nil {
		return nil
	}
	h.use()
	return h.unpin()
}
