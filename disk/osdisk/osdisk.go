// Package osdisk is disk.FS over a folder of the real file system. It owns the
// folder's lock, so that no two processes, and no two parts of one, use the same
// data folder at a time.
package osdisk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/tapedeck/tapedeck/disk"
)

// lockFile is the lock in the folder itself; hidden from ReadDir.
const lockFile = "LOCK"

// FS is an open, locked folder.
type FS struct {
	dir  string
	lock *os.File

	readOnly bool // as the file system is
	syncs    *syncs
	files    *fileCache
	gone     *gone
	plenty   uint64 // see plentyBytes

	countsInodes atomic.Bool // the file system has reported free inodes
}

func newFS(dir string, lock *os.File, readOnly bool) *FS {
	f := &FS{dir: dir, lock: lock, readOnly: readOnly, syncs: newSyncs(lock), plenty: plentyBytes}
	f.files, f.gone = newFileCache(f.syncs), newGone(f.filling)
	return f
}

// filling says that removed files' room is needed at once.
func (f *FS) filling() bool {
	free, err := f.Free()
	return err == nil && free < f.plenty
}

// HasLock says that a folder was opened here once: whether it is now only Open
// can tell.
func HasLock(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, lockFile))
	return err == nil
}

// Open makes the folder if it is not there, and locks it. A folder that is
// already open fails at once, with a message that says by whom.
func Open(dir string) (*FS, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("data directory %s: %w", dir, err)
	}
	if err := makeDurable(dir); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	lock, err := OpenOwned(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return nil, fmt.Errorf("open the data directory's lock: %w", err)
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		defer lock.Close()
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("lock data directory %s: %w", dir, err)
		}
		by := ""
		if pid, err := os.ReadFile(lock.Name()); err == nil && len(pid) > 0 {
			by = " (process " + strings.TrimSpace(string(pid)) + ")"
		}
		return nil, fmt.Errorf("data directory %s is in use%s: stop that node, or use another directory", dir, by)
	}
	// For the message above only; nothing depends on it.
	if err := lock.Truncate(0); err == nil {
		_, _ = lock.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	}
	return newFS(dir, lock, false), nil
}

// OpenToCheck opens a folder whose files are only read. It is locked like any other,
// unless its file system is read-only: nobody can run a node there.
func OpenToCheck(dir string) (*FS, error) {
	f, err := Open(dir)
	if !errors.Is(err, unix.EROFS) {
		return f, err
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("data directory %s: %w", dir, err)
	}
	lock, err := os.Open(dir) // stands for the lock, to be closed
	if err != nil {
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	return newFS(dir, lock, true), nil
}

// makeDurable makes a folder and syncs every parent that got a new entry.
func makeDurable(dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	parent := filepath.Dir(dir)
	if parent != dir {
		if err := makeDurable(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncFolder(parent)
}

// Dir is the folder's absolute path.
func (f *FS) Dir() string { return f.dir }

// Close releases the folder. Files that are still open stay usable.
func (f *FS) Close() error {
	f.gone.close()
	return f.lock.Close()
}

// path turns a name into a path; names must be valid as io/fs says.
func (f *FS) path(op, name string) (string, error) {
	if !fs.ValidPath(name) || IsOwn(name) {
		return "", &fs.PathError{Op: op, Path: name, Err: fs.ErrInvalid}
	}
	return filepath.Join(f.dir, filepath.FromSlash(name)), nil
}

// Create implements disk.FS.
func (f *FS) Create(name string) (disk.File, error) {
	return f.open("create", name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

// Open implements disk.FS.
func (f *FS) Open(name string) (disk.File, error) {
	if f.readOnly {
		return f.open("open", name, os.O_RDONLY)
	}
	return f.open("open", name, os.O_RDWR)
}

func (f *FS) open(op, name string, flag int) (disk.File, error) {
	p, err := f.path(op, name)
	if err != nil {
		return nil, err
	}
	h, err := f.files.open(p, flag)
	if err != nil {
		return nil, unreadable(err)
	}
	return h, nil
}

// Remove implements disk.FS.
func (f *FS) Remove(name string) error {
	p, err := f.path("remove", name)
	if err != nil {
		return err
	}
	return f.files.remove(p, func() error {
		if !f.filling() && f.gone.put(f.dir, p) {
			return nil
		}
		return os.Remove(p)
	})
}

// Rename implements disk.FS.
func (f *FS) Rename(from, to string) error {
	a, err := f.path("rename", from)
	if err != nil {
		return err
	}
	b, err := f.path("rename", to)
	if err != nil {
		return err
	}
	return full(f.files.rename(a, b))
}

// MkdirAll implements disk.FS.
func (f *FS) MkdirAll(dir string) error {
	p, err := f.path("mkdir", dir)
	if err != nil {
		return err
	}
	return full(MkdirAllOwned(p, 0o750))
}

// ReadDir implements disk.FS.
func (f *FS) ReadDir(dir string) ([]fs.FileInfo, error) {
	p, err := f.path("readdir", dir)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(p)
	if err != nil {
		return nil, err
	}
	out := make([]fs.FileInfo, 0, len(entries))
	for _, e := range entries {
		if dir == "." && IsOwn(e.Name()) {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed meanwhile
		}
		if err != nil {
			return nil, err
		}
		out = append(out, info)
	}
	return out, nil
}

// SyncDir implements disk.FS.
func (f *FS) SyncDir(dir string) error {
	p, err := f.path("syncdir", dir)
	if err != nil {
		return err
	}
	return f.files.syncDir(p)
}

func syncFolder(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// writeBackBytes of a file are written before the disk is asked to take them. Left
// to the next Sync, all that a checkpoint's time brought would be written in one
// go, and the journal's syncs on the same disk would wait behind it. It is little, for
// with many partitions no file gets much in that time, and what is written at once holds
// up all that comes behind it: 256 KiB for more than a millisecond [measured].
const writeBackBytes = 64 << 10

// osFile is a file whose errors say when the disk is full.
type osFile struct {
	*os.File
	// [from, to) was written, without a gap, since the disk was last asked to take
	// something. The writer's alone.
	from, to int64
}

func (f *osFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	return n, unreadable(err)
}

func (f *osFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if off != f.to {
		f.from = off
	}
	if f.to = off + int64(n); f.to-f.from >= writeBackBytes {
		writeBack(f.File, f.from, f.to)
		f.from = f.to
	}
	return n, unreadable(full(err)) // the rest of a page is read for a write of its part
}

func (f *osFile) Truncate(size int64) error { return full(f.File.Truncate(size)) }

func (f *osFile) Size() (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return st.Size(), nil
}

// full wraps an error of a full disk, or of a used-up quota, as disk.ErrNoSpace.
func full(err error) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fmt.Errorf("%w: %w", disk.ErrNoSpace, err)
	}
	return err
}

// unreadable wraps an error of a bad sector, or of a checksum of the file system, as
// disk.ErrUnreadable.
func unreadable(err error) error {
	if errors.Is(err, unix.EIO) || errors.Is(err, unix.EBADMSG) || errors.Is(err, unclean) {
		return fmt.Errorf("%w: %w", disk.ErrUnreadable, err)
	}
	return err
}
