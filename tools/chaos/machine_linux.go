package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// mountTmpfs mounts an empty file system of so many bytes; undo unmounts it.
func mountTmpfs(dir string, bytes int64) (undo func(), err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d", bytes)); err != nil {
		return nil, fmt.Errorf("mount a tmpfs at %s: %w", dir, err)
	}
	return func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }, nil
}

// freeBytes is the room left on the file system of dir.
func freeBytes(dir string) int64 {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return 0
	}
	return int64(st.Bavail) * st.Frsize
}

// fsIocShutdown is FS_IOC_SHUTDOWN, _IOR('X', 125, __u32), on amd64 and arm64.
const fsIocShutdown = 0x8004587d

// shutDownFileSystem stops the file system that is mounted at dir without flushing its data or journal.
func shutDownFileSystem(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	var own, parent unix.Stat_t
	if err := errors.Join(unix.Fstat(int(f.Fd()), &own), unix.Stat(filepath.Dir(dir), &parent)); err != nil {
		return err
	}
	if own.Dev == parent.Dev { // the call would stop one of the machine's own file systems
		return fmt.Errorf("%s is not a mount point", dir)
	}
	if err := unix.IoctlSetPointerInt(int(f.Fd()), fsIocShutdown, unix.FS_SHUTDOWN_FLAGS_NOLOGFLUSH); err != nil {
		return fmt.Errorf("shut down the file system at %s: %w", dir, err)
	}
	return nil
}
