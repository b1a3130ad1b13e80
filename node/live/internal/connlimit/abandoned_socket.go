package connlimit

import "net"

// HungUp reports whether the client has closed a connection, even if data that it sent before is still unread.
func HungUp(socket net.Conn) bool {
	if encrypted, ok := socket.(interface{ NetConn() net.Conn }); ok {
		socket = encrypted.NetConn()
	}
	if inMemory, ok := socket.(interface{ HungUp() bool }); ok { // it has no descriptor to poll
		return inMemory.HungUp()
	}
	return hungUp(socket)
}
