//go:build !linux

package appexec

import (
	"errors"
	"net"
)

func checkPeerLookup(net.Listener) error { return errors.New("it needs Linux") }

func peerProcessGroup(net.Conn, []int) int { return 0 }
