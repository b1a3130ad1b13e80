package appexec

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// identifiesPeers reports whether peerProcessGroup works on this system.
const identifiesPeers = true

// peerProcessGroup returns the group of the process at the other end of a loopback connection, or 0.
func peerProcessGroup(socket net.Conn) int {
	inode := socketInode(portOf(socket.RemoteAddr()), portOf(socket.LocalAddr()))
	if inode == "" {
		return 0
	}
	target := "socket:[" + inode + "]"
	descriptors, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid
	for _, descriptor := range descriptors {
		if link, _ := os.Readlink(descriptor); link != target {
			continue
		}
		pid, _ := strconv.Atoi(strings.Split(descriptor, "/")[2])
		if group, err := syscall.Getpgid(pid); err == nil {
			return group
		}
	}
	return 0
}

func portOf(address net.Addr) uint16 {
	parsed, _ := netip.ParseAddrPort(address.String())
	return parsed.Port()
}

// socketInode returns the inode of the socket with these ports, or "".
func socketInode(local, remote uint16) string {
	const localField, remoteField, inodeField = 1, 2, 9
	localSuffix := fmt.Sprintf(":%04X", local)
	remoteSuffix := fmt.Sprintf(":%04X", remote)
	// Java connects to an IPv4 address through an IPv6 socket.
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, _ := os.ReadFile(table) // the second is missing without IPv6
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if len(fields) <= inodeField || fields[inodeField] == "0" {
				continue
			}
			if strings.HasSuffix(fields[localField], localSuffix) && strings.HasSuffix(fields[remoteField], remoteSuffix) {
				return fields[inodeField]
			}
		}
	}
	return ""
}
