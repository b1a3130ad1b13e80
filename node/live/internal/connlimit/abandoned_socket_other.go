//go:build !linux

package connlimit

import "net"

// hungUp needs Linux's POLLRDHUP. Elsewhere, a request is canceled once the reader reaches the end of the stream.
func hungUp(net.Conn) bool { return false }
