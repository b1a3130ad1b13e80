package osdisk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// writeBack has the system begin to write a range of a file to the disk. It is a
// hint: what goes wrong comes out at the next Sync.
func writeBack(f *os.File, from, to int64) {
	_ = unix.SyncFileRange(int(f.Fd()), from, to-from, unix.SYNC_FILE_RANGE_WRITE)
}

const canSyncAll = true

// unclean is a file system's error for what its own checksums or structure deny.
const unclean = unix.EUCLEAN

// deviceOf is the number of the file system that a file is on; 0: it cannot be told.
func deviceOf(f *os.File) uint64 {
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil {
		return 0
	}
	return st.Dev
}

// syncAll writes back the whole file system of f. It is only a hint; see syncs.
func syncAll(f *os.File) { _ = unix.Syncfs(int(f.Fd())) }

// openElsewhere reports whether the file is known to be open through another descriptor.
// The kernel grants a write lease only if it is not.
func openElsewhere(f *os.File) bool {
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	if err == nil {
		_, _ = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	}
	return errors.Is(err, unix.EAGAIN)
}
