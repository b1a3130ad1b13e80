package simnet

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// A blackhole loses packets silently, and the ends behave like package connectnet over TCP. Nothing passes the first
// lost packet of a connection. After some seconds of that silence, both ends close the connection.

// Connection is one of the three from one node to another.
type Connection int

// While a connection is closed, its packets use the previous one. All end with the first.
const (
	Data Connection = iota
	Control
	Heartbeats
	connections
)

const (
	minSilence, maxSilence = 3 * time.Second, 5 * time.Second
	reopenAfter            = time.Second
)

// Blackhole says which packets of one direction are lost.
type Blackhole struct {
	Connections []Connection
	AboveBytes  int // smaller packets pass
}

// blackhole is a Blackhole with the state of the connections.
type blackhole struct {
	affects     [connections]bool
	aboveBytes  int
	isStuck     [connections]bool
	closedUntil [connections]time.Duration
}

// SetBlackhole makes one direction lose packets until Heal.
func (n *Net) SetBlackhole(from, to model.NodeID, b Blackhole) {
	hole := &n.link(from, to).hole
	hole.aboveBytes = b.AboveBytes
	for _, c := range b.Connections {
		hole.affects[c] = true
	}
}

// heal leaves stuck connections to their timeout.
func (b *blackhole) heal() {
	b.affects = [connections]bool{}
	b.closedUntil = [connections]time.Duration{}
}

// swallows reports whether a packet is lost in the link's blackhole.
func (n *Net) swallows(l *link, on Connection, size int) bool {
	hole := &l.hole
	for on > Data && n.out.Now() < hole.closedUntil[on] {
		on--
	}
	if !hole.isStuck[on] && hole.affects[on] && size > hole.aboveBytes {
		hole.isStuck[on] = true
		silence := minSilence + time.Duration(n.rand.Int64N(int64(maxSilence-minSilence)))
		n.out.After(silence, func() { n.closeStuck(l, on) })
	}
	return hole.isStuck[on]
}

func (n *Net) closeStuck(l *link, on Connection) {
	hole := &l.hole
	if !hole.isStuck[on] {
		return // it has ended with the data connection
	}
	hole.isStuck[on] = false
	switch {
	case on == Data:
		hole.isStuck = [connections]bool{}
		n.drop(l.linkName)
	case hole.affects[on] && hole.aboveBytes == 0: // no handshake passes
		hole.closedUntil[on] = 1<<63 - 1
	default:
		hole.closedUntil[on] = n.out.Now() + reopenAfter
	}
	n.out.Down(l.from, l.to)
	n.out.Down(l.to, l.from)
}
