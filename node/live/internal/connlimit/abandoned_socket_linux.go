package connlimit

import (
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// hungUp polls the descriptor of a socket.
func hungUp(socket net.Conn) bool {
	withDescriptor, ok := socket.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := withDescriptor.SyscallConn()
	if err != nil {
		return false
	}
	var events int16
	_ = raw.Control(func(fd uintptr) { // it fails if the node has closed the socket, which the next read notices
		polled := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		_, err := unix.Poll(polled, 0)
		for errors.Is(err, unix.EINTR) {
			_, err = unix.Poll(polled, 0)
		}
		events = polled[0].Revents
	})
	return events&(unix.POLLRDHUP|unix.POLLHUP|unix.POLLERR) != 0
}
