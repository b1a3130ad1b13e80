package osdisk

import (
	"errors"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	minOpenFiles = 4
	// maxHeadroom is the number of descriptors that the cache tries to keep free or clean, so
	// that opening a file rarely waits for an fsync.
	maxHeadroom = 32
)

// FileStats describes the use of file descriptors by an FS.
type FileStats struct {
	Open, Limit int
	Evictions   uint64 // descriptors closed to stay within Limit
}

// SetMaxOpenFiles limits the descriptors that f uses. Any number of files may still be open:
// idle ones give up their descriptor and reopen on their next use. The default is half of
// DescriptorLimit.
func (f *FS) SetMaxOpenFiles(limit int) {
	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	f.files.limit = max(limit, minOpenFiles)
	f.files.changed.Broadcast()
}

// FileStats returns the current use of descriptors.
func (f *FS) FileStats() FileStats {
	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	return FileStats{Open: f.files.used, Limit: f.files.limit, Evictions: f.files.evictions}
}

// DescriptorLimit returns the number of file descriptors that this process may have open.
func DescriptorLimit() int {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return 1024
	}
	return int(min(limit.Cur, 1<<30))
}

// fileCache shares a limited number of descriptors among any number of handles.
//
// Invariants:
//   - A descriptor is evicted only after all writes through it were fsynced. The kernel may
//     forget a writeback error of a file that nobody has open.
//   - A handle whose file was removed or replaced keeps its descriptor until it is closed.
//   - No caller waits for a descriptor while it holds one, so waiting cannot deadlock.
//
// Callers must not open a name while they rename or remove it.
type fileCache struct {
	syncs *syncs

	mu           sync.Mutex
	changed      sync.Cond // a descriptor may have become available
	syncDone     sync.Cond // syncing has decreased
	limit        int
	used         int // descriptors that are open or being opened
	unlinked     int // of those, the ones of removed files; they do not count against limit
	syncing      int // Sync and SyncDir calls in progress
	flushing     int // background fsyncs in progress
	clean, dirty lru // idle handles with a descriptor, least recently used first
	byPath       map[string][]*handle
	evictions    uint64
}

func newFileCache(s *syncs) *fileCache {
	c := &fileCache{syncs: s, limit: max(DescriptorLimit()/2, minOpenFiles), byPath: map[string][]*handle{}}
	c.changed.L, c.syncDone.L = &c.mu, &c.mu
	return c
}

// open returns a handle. flag may ask to create the file.
func (c *fileCache) open(path string, flag int) (*handle, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := &handle{cache: c, path: path, flag: flag}
	if err := h.pin(true); err != nil {
		return nil, err
	}
	h.flag &^= os.O_CREATE | os.O_EXCL
	c.byPath[path] = append(c.byPath[path], h)
	return h, h.unpin()
}

func (c *fileCache) free() int { return c.limit + c.unlinked - c.used }

// openDescriptor opens a file once a descriptor is available. Without wait it exceeds the limit
// instead of waiting. The caller holds mu, which is released in between.
func (c *fileCache) openDescriptor(path string, flag int, wait bool) (*os.File, error) {
	for c.free() <= 0 {
		if c.evict() {
			continue
		}
		if !wait {
			break
		}
		c.flushOldest()
		c.changed.Wait()
	}
	c.used++
	c.flushOldest()
	for {
		c.mu.Unlock()
		file, err := OpenOwned(path, flag, 0o640)
		if err == nil {
			// The lock tells paced deletion that the file is still being read.
			_ = unix.Flock(int(file.Fd()), unix.LOCK_SH|unix.LOCK_NB)
		}
		c.mu.Lock()
		if err == nil {
			return file, nil
		}
		// Other code in the process, or other processes, may have used up the descriptors.
		exhausted := errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE)
		if !exhausted || !c.evict() {
			c.used--
			c.changed.Broadcast()
			return nil, full(err)
		}
	}
}

// evict closes the least recently used clean descriptor, if there is one. The caller holds mu.
func (c *fileCache) evict() bool {
	if c.clean.count == 0 {
		return false
	}
	h := c.clean.oldest
	h.idle.remove()
	_ = h.file.Close() // fsync has reported any write error
	h.file = nil
	c.used--
	c.evictions++
	return true
}

// flushOldest starts fsyncs of idle dirty files until the headroom is covered. They run
// concurrently so that they share the file system's commits. The caller holds mu.
func (c *fileCache) flushOldest() {
	for c.dirty.count > 0 && c.free()+c.clean.count+c.flushing < min(c.limit/4, maxHeadroom) {
		h := c.dirty.oldest
		h.use()
		c.flushing++
		go h.flush()
	}
}

// beginSync keeps the thousands of fsyncs of a checkpoint from occupying more than half of
// the descriptors. The caller calls endSync afterwards.
func (c *fileCache) beginSync() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.syncing >= c.limit/2 {
		c.syncDone.Wait()
	}
	c.syncing++
}

func (c *fileCache) endSync() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.syncing--
	c.syncDone.Signal()
}

// syncDir fsyncs a directory.
func (c *fileCache) syncDir(path string) error {
	h := &handle{cache: c, path: path, flag: os.O_RDONLY}
	return errors.Join(h.Sync(), h.Close())
}

// remove calls unlink, which removes path, and keeps open handles of the file usable.
func (c *fileCache) remove(path string, unlink func() error) error {
	return c.changeNames(map[string]string{path: ""}, unlink)
}

// rename renames a file or directory. Open handles follow their files.
func (c *fileCache) rename(from, to string) error {
	names := map[string]string{to: ""}
	names[from] = to
	if st, err := os.Lstat(from); err == nil && st.IsDir() {
		c.mu.Lock()
		for path := range c.byPath {
			if rest, ok := strings.CutPrefix(path, from+"/"); ok {
				names[path] = to + "/" + rest
			}
		}
		c.mu.Unlock()
	}
	return c.changeNames(names, func() error { return os.Rename(from, to) })
}

// changeNames calls change, which moves each key of names to its value, or removes it if the
// value is empty. The affected handles are pinned meanwhile, so none reopens a stale path.
func (c *fileCache) changeNames(names map[string]string, change func() error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var affected []*handle
	for path := range names {
		affected = append(affected, c.byPath[path]...)
	}
	for _, h := range affected {
		if err := h.pin(false); err == nil {
			defer func() { _ = h.unpin() }()
		} else if !h.closed {
			return err
		}
	}
	c.mu.Unlock()
	err := change()
	c.mu.Lock()
	if err != nil {
		return err
	}
	for _, h := range affected {
		if h.closed || h.path == "" {
			continue
		}
		h.unregister()
		if h.path = names[h.path]; h.path == "" {
			c.unlinked++
		} else {
			c.byPath[h.path] = append(c.byPath[h.path], h)
		}
	}
	return nil
}
