package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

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
