//go:build !linux

package appexec

import "net"

const identifiesPeers = false

func peerProcessGroup(net.Conn, []int) int { return 0 }
