package osdisk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// OpenReadOnly opens a data directory for reading, without writing even its lock file. It
// fails while a node uses the directory, and holds a shared lock until Close.
func OpenReadOnly(dir string) (*FS, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	lock, err := os.Open(filepath.Join(dir, lockFile))
	if errors.Is(err, fs.ErrNotExist) {
		lock, err = os.Open(dir) // a copy without the lock file
	}
	if err != nil {
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB); err != nil {
		_ = lock.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("data directory %s is in use: stop its node first", dir)
		}
		return nil, fmt.Errorf("lock data directory %s: %w", dir, err)
	}
	return newFS(dir, lock, true), nil
}
