package osdisk

import (
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// A twentieth of the inodes, within these limits, is left for the journal, checkpoints and
// segments whose batches are already accepted.
const (
	minSpareInodes = 32
	maxSpareInodes = 16 << 10
)

// Free implements disk.FS: the bytes that an ordinary user may still write, or 0 if the file
// system is nearly out of inodes. The error wraps fs.ErrNotExist if the directory was removed,
// emptied or replaced after Open.
func (f *FS) Free() (uint64, error) {
	if err := f.checkLock(); err != nil {
		return 0, err
	}
	var st unix.Statfs_t
	if err := unix.Statfs(f.dir, &st); err != nil {
		return 0, fmt.Errorf("free space of %s: %w", f.dir, err)
	}
	if f.lowOnInodes(st.Files, st.Ffree) {
		return 0, nil
	}
	return FreeSpace(&st), nil
}

// lowOnInodes ignores file systems without a limit, which report no inodes or never a free one.
func (f *FS) lowOnInodes(total, free uint64) bool {
	if total > 0 && free > 0 {
		f.countsInodes.Store(true)
	}
	return f.countsInodes.Load() && free < spareInodes(total)
}

func spareInodes(total uint64) uint64 { return min(max(total/20, minSpareInodes), maxSpareInodes) }

// Inodes returns how many inodes of the file system are used, and at how many Free returns 0. Both are 0 if that is
// unknown or there is no limit.
func (f *FS) Inodes() (used, usable uint64) {
	var st unix.Statfs_t
	if unix.Statfs(f.dir, &st) != nil || !f.countsInodes.Load() {
		return 0, 0
	}
	return st.Files - min(st.Files, st.Ffree), st.Files - min(st.Files, spareInodes(st.Files))
}

// checkLock verifies that the lock file's path still names the file that is locked.
func (f *FS) checkLock() error {
	held, err := f.lock.Stat()
	if err != nil {
		return err
	}
	named, err := os.Stat(f.lock.Name())
	if err == nil && !os.SameFile(held, named) {
		return fmt.Errorf("the original %s is gone: %w", f.lock.Name(), fs.ErrNotExist)
	}
	return err
}
