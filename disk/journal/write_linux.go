package journal

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// syncData makes a file's bytes and its length durable, and leaves its times to
// the system.
func syncData(f *os.File) error {
	for {
		if err := syscall.Fdatasync(int(f.Fd())); err != syscall.EINTR {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

// writeAt writes, and makes durable in the same call what it writes if sync says so.
func writeAt(f *os.File, p []byte, at int64, sync bool) error {
	return writeWith(pwritev2, f, p, at, sync)
}

func pwritev2(fd int, p []byte, at int64, flags int) (int, error) {
	return unix.Pwritev2(fd, [][]byte{p}, at, flags)
}

func writeWith(write func(int, []byte, int64, int) (int, error), f *os.File, p []byte, at int64, sync bool) error {
	flags := 0
	if sync {
		flags = unix.RWF_DSYNC
	}
	for len(p) > 0 {
		n, err := write(int(f.Fd()), p, at, flags)
		if err == unix.EINTR {
			continue
		}
		// Linux before 4.6 and qemu-user 7.2 lack the call, and gVisor lacks the flag. Nothing was written.
		if err == unix.ENOSYS || err == unix.EOPNOTSUPP {
			return writeThenSync(f, p, at, sync)
		}
		if err != nil {
			return &os.PathError{Op: "write", Path: f.Name(), Err: err}
		}
		p, at = p[n:], at+int64(n)
	}
	return nil
}

// pastCache has a file's writes go to the disk without the system's cache, or not
// any more, and says whether they do.
func pastCache(f *os.File, on bool) bool {
	flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
	if err != nil {
		return false
	}
	if flags &^= unix.O_DIRECT; on {
		flags |= unix.O_DIRECT
	}
	_, err = unix.FcntlInt(f.Fd(), unix.F_SETFL, flags)
	return on && err == nil
}
