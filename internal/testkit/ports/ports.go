// Package ports chooses loopback addresses for servers that tests start in other processes, or restart.
//
// A port that is free when it is chosen can be taken before its server listens, or while the server is down.
// The ports here lie below the range that the system gives to outgoing connections and to listeners on port 0.
// Each is reserved by a UDP socket with the same number, so no other caller on the machine gets it.
// web/testing/cluster.ts follows the same rule.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

const (
	firstPort   = 20_000
	portCount   = 10_000
	maxAttempts = 1000
)

// reservations keeps the garbage collector from closing the sockets.
var reservations sync.Map

// Reserve returns addresses that stay reserved until Release, or until this process exits.
func Reserve(count int) ([]string, error) {
	addresses := make([]string, 0, count)
	for range maxAttempts {
		if len(addresses) == count {
			return addresses, nil
		}
		address := fmt.Sprint("127.0.0.1:", firstPort+rand.IntN(portCount))
		if tryReserve(address) {
			addresses = append(addresses, address)
		}
	}
	return nil, fmt.Errorf("found only %d of %d free ports between %d and %d",
		len(addresses), count, firstPort, firstPort+portCount)
}

// Release ends the reservation of an address, if it has one.
func Release(address string) {
	if reservation, ok := reservations.LoadAndDelete(address); ok {
		_ = reservation.(net.PacketConn).Close()
	}
}

func tryReserve(address string) bool {
	reservation, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	listener, err := net.Listen("tcp", address)
	if err != nil { // another program uses it
		_ = reservation.Close()
		return false
	}
	reservations.Store(address, reservation)
	return listener.Close() == nil
}
