package harness

import (
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"time"
)

// LinkFault is the state of the path between two nodes. The zero value is a healthy one.
type LinkFault struct {
	// Cut loses all packets, silently.
	Cut bool
	// MTU, if set, loses the packets that have more bytes. As with TCP, nothing on that connection passes them.
	MTU int
	// BytesPerSecond, if set, limits all that the receiving node gets over links with a limit.
	BytesPerSecond int
}

// Links relays the plaintext connections between nodes. Clients reach the nodes directly.
type Links struct {
	mu     sync.Mutex
	faults map[[2]string]LinkFault // by sender and receiver
	freeAt map[string]time.Time    // by receiver
}

// senderName matches how a node names itself on a new connection: in a header, or in a stream's first message.
var senderName = regexp.MustCompile(`\r\nTapedeck-From: (n\d)\r\n|\n\x02(n\d)\x12\x02n\d`)

// RelayLinks makes the nodes of a cluster that has not started connect through relays.
func (s *Stage) RelayLinks(c *Cluster) (*Links, error) {
	l := &Links{faults: map[[2]string]LinkFault{}, freeAt: map[string]time.Time{}}
	var peers []string
	for _, n := range c.Nodes {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		s.Defer(func() { _ = listener.Close() })
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				go l.forward(conn, n)
			}
		}()
		peers = append(peers, n.ID+"="+listener.Addr().String())
	}
	for _, n := range c.Nodes {
		n.Membership = "--peers=" + strings.Join(peers, ",")
		n.Flags = append(n.Flags, "--advertise", n.Address)
	}
	return l, nil
}

// Set changes both directions between two nodes.
func (l *Links) Set(a, b string, fault LinkFault) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faults[[2]string{a, b}] = fault
	l.faults[[2]string{b, a}] = fault
}

// pass waits until a packet has crossed a link, and reports whether it has.
func (l *Links) pass(from, to string, bytes int) bool {
	l.mu.Lock()
	fault := l.faults[[2]string{from, to}]
	var wait time.Duration
	if fault.BytesPerSecond > 0 {
		wait = max(time.Until(l.freeAt[to]), 0)
		l.freeAt[to] = time.Now().Add(wait + time.Duration(bytes)*time.Second/time.Duration(fault.BytesPerSecond))
	}
	l.mu.Unlock()
	time.Sleep(wait)
	return !fault.Cut && (fault.MTU == 0 || bytes <= fault.MTU)
}

func (l *Links) forward(sender net.Conn, to *Node) {
	defer func() { _ = sender.Close() }()
	receiver, err := net.Dial("tcp", to.Address)
	if err != nil {
		return
	}
	defer func() { _ = receiver.Close() }()
	go func() {
		_, _ = io.Copy(sender, receiver)
		_ = sender.Close()
	}()
	buffer := make([]byte, 16<<10)
	from, isStuck := "", false
	for {
		n, err := sender.Read(buffer)
		if err != nil {
			return
		}
		if from == "" {
			if name := senderName.FindSubmatch(buffer[:n]); name != nil {
				from = string(name[1]) + string(name[2])
			}
		}
		isStuck = isStuck || !l.pass(from, to.ID, n)
		if isStuck {
			continue
		}
		if _, err := receiver.Write(buffer[:n]); err != nil {
			return
		}
	}
}
