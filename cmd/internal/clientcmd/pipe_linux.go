package clientcmd

import (
	"os"

	"golang.org/x/sys/unix"
)

// shrinkPipe leaves a pipe one page. Linux then reports it as writable exactly when it is empty.
func shrinkPipe(fd int) {
	// It fails if an earlier program's output fills more than that. awaitRead is then only slower.
	_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, os.Getpagesize())
}

func unreadBytes(fd int) (int, error) {
	count, err := unix.IoctlGetUint32(fd, unix.TIOCINQ) // FIONREAD
	return int(count), err
}
