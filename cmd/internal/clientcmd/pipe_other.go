//go:build !linux

package clientcmd

import "golang.org/x/sys/unix"

func shrinkPipe(int) {}

// unreadBytes uses fstat, because FIONREAD works only at the reading end of a pipe on macOS.
func unreadBytes(fd int) (int, error) {
	var stat unix.Stat_t
	err := unix.Fstat(fd, &stat)
	return int(stat.Size), err
}
