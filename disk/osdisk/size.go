package osdisk

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// Size returns the capacity of the directory's file system, without the blocks that only root may use.
func (f *FS) Size() (uint64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(f.dir, &st); err != nil {
		return 0, fmt.Errorf("size of the file system of %s: %w", f.dir, err)
	}
	return totalSpace(&st), nil
}
