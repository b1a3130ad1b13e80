package appexec

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// identifiesPeers reports whether peerProcessGroup works on this system.
const identifiesPeers = true

// peerProcessGroup returns the one of groups that has the other end of a loopback connection, or 0.
func peerProcessGroup(socket net.Conn, groups []int) int {
	inode := socketInode(portOf(socket.RemoteAddr()), portOf(socket.LocalAddr()))
	if inode == "" {
		return 0
	}
	target := "socket:[" + inode + "]"
	// Clients open many connections at once and soon time out, so only the groups' descriptors are read.
	for _, process := range entryNames("/proc") {
		pid, err := strconv.Atoi(process)
		if err != nil {
			continue
		}
		group, err := syscall.Getpgid(pid)
		if err != nil || !slices.Contains(groups, group) {
			continue
		}
		dir := filepath.Join("/proc", process, "fd")
		for _, descriptor := range entryNames(dir) {
			if link, _ := os.Readlink(filepath.Join(dir, descriptor)); link == target {
				return group
			}
		}
	}
	return 0
}

// entryNames returns nothing for the directory of a process that has ended.
func entryNames(dir string) (names []string) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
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
