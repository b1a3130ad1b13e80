package appexec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
)

// checkPeerLookup returns an error unless peerProcessGroup works on this system.
func checkPeerLookup(listener net.Listener) error {
	if _, err := socketInode(listener.Addr(), listener.Addr()); err != nil {
		return fmt.Errorf("this kernel cannot look up sockets (tcp_diag): %w", err)
	}
	return nil
}

// peerProcessGroup returns the one of groups that has the other end of a loopback connection, or 0.
func peerProcessGroup(socket net.Conn, groups []int) int {
	inode, err := socketInode(socket.RemoteAddr(), socket.LocalAddr())
	if err != nil {
		return 0 // the client has reset the connection already
	}
	target := fmt.Sprintf("socket:[%d]", inode)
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

// socketLookup is a netlink header followed by inet_diag_req_v2. See sock_diag(7).
type socketLookup struct {
	syscall.NlMsghdr
	Family, Protocol            uint8
	_                           [2]byte
	States                      uint32
	LocalPort, RemotePort       [2]byte // big endian
	LocalAddress, RemoteAddress [16]byte
	_                           uint32
	Cookie                      uint64
}

// socketInode returns the inode of the socket with these IPv4 addresses. It also finds an IPv6 socket that
// uses them, as Java's do. The table in /proc/net/tcp has the same number, but each read of it takes milliseconds,
// and longer with each connection.
func socketInode(local, remote net.Addr) (uint32, error) {
	const (
		sockDiagByFamily = 20
		inodeOffset      = 68 // in inet_diag_msg
	)
	lookup := socketLookup{Family: syscall.AF_INET, Protocol: syscall.IPPROTO_TCP, States: ^uint32(0), Cookie: ^uint64(0)}
	lookup.NlMsghdr = syscall.NlMsghdr{Len: uint32(binary.Size(lookup)), Type: sockDiagByFamily,
		Flags: syscall.NLM_F_REQUEST}
	lookup.LocalAddress, lookup.LocalPort = encodeAddress(local)
	lookup.RemoteAddress, lookup.RemotePort = encodeAddress(remote)
	request, err := binary.Append(nil, binary.NativeEndian, lookup)
	if err != nil {
		return 0, err
	}
	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, syscall.NETLINK_INET_DIAG)
	if err != nil {
		return 0, err
	}
	kernel := os.NewFile(uintptr(fd), "sock_diag")
	defer func() { _ = kernel.Close() }()
	if _, err := kernel.Write(request); err != nil {
		return 0, err
	}
	response := make([]byte, 1024)
	n, err := kernel.Read(response)
	if err != nil {
		return 0, err
	}
	messages, err := syscall.ParseNetlinkMessage(response[:n])
	if err != nil {
		return 0, err
	}
	if len(messages) == 0 || messages[0].Header.Type != sockDiagByFamily || len(messages[0].Data) < inodeOffset+4 {
		return 0, errors.New("no such socket")
	}
	return binary.NativeEndian.Uint32(messages[0].Data[inodeOffset:]), nil
}

func encodeAddress(address net.Addr) (ip [16]byte, port [2]byte) {
	parsed, _ := netip.ParseAddrPort(address.String()) // that of a TCP socket is valid
	copy(ip[:], parsed.Addr().AsSlice())
	binary.BigEndian.PutUint16(port[:], parsed.Port())
	return ip, port
}
