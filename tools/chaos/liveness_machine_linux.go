package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// cpuTime returns the time for which all threads of a process have run.
func cpuTime(pid int) (time.Duration, error) {
	const schedulerClock = 2 // see clock_getcpuclockid(3)
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &t); err != nil {
		return 0, fmt.Errorf("read the CPU time of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// FIFREEZE and FITHAW on amd64 and arm64.
const (
	freezeFileSystem = 0xc0045877
	thawFileSystem   = 0xc0045878
)

// stallDisk blocks all writes to the file system that is mounted at dir, until resume is called.
func stallDisk(dir string) (resume func() error, err error) {
	var own, parent unix.Stat_t
	if err := errors.Join(unix.Stat(dir, &own), unix.Stat(filepath.Dir(dir), &parent)); err != nil {
		return nil, err
	}
	if own.Dev == parent.Dev { // the call would block one of the machine's own file systems
		return nil, fmt.Errorf("%s is not a mount point", dir)
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlSetInt(int(f.Fd()), freezeFileSystem, 0); err != nil {
		return nil, errors.Join(fmt.Errorf("freeze the file system at %s: %w", dir, err), f.Close())
	}
	return func() error { return errors.Join(unix.IoctlSetInt(int(f.Fd()), thawFileSystem, 0), f.Close()) }, nil
}
