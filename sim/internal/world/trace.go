package world

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Kind names what an event did, in the trace.
type Kind uint8

// Kinds of traced events. The numbers reach the trace hash.
const (
	kindPacket Kind = 1 + iota
	kindPeerDown
	kindTick
	kindJournal
	kindLane
	kindRequest
	kindReply
	kindSend
	kindCrash
	kindStart
	kindPause
	kindResume
	KindNetwork
	KindClock
	KindClient
	KindPhase
	KindNotice
	KindElection
	kindStop
	kindResponse // a node sends it; kindReply is its arrival
	kindDisk
	kindObject
)

var KindNames = [...]string{"", "packet", "peerdown", "tick", "journal", "lane", "request", "reply", "send",
	"crash", "start", "pause", "resume", "network", "clock", "client", "phase", "notice", "election", "stop",
	"response", "disk", "object"}

// checkpointEvery is the number of events between two points of Trace.Points.
const checkpointEvery = 1024

// Trace is a running hash over every event, and lines for the interesting ones. The hash covers the content of packets,
// responses, and writes to disks and the object store.
type Trace struct {
	// Line takes the interesting events' lines, in fixed columns; nil: none.
	Line func(string)
	// film takes the same events with everything that a viewer wants to see; nil: none.
	film   Observer
	world  *World
	digest *xxhash.Digest
	events uint64
	points []uint64
	buf    [26]byte
}

func newTrace(line func(string)) *Trace { return &Trace{Line: line, digest: xxhash.New()} }

// Note hashes one event: when, where, what, and a hash of its content.
func (t *Trace) Note(now time.Duration, node int, k Kind, content uint64) {
	b := &t.buf
	binary.LittleEndian.PutUint64(b[0:], uint64(now))
	b[8], b[9] = byte(node), byte(k)
	binary.LittleEndian.PutUint64(b[10:], content)
	binary.LittleEndian.PutUint64(b[18:], t.events)
	t.digest.Write(b[:])
	t.events++
	if t.events%checkpointEvery == 0 {
		t.points = append(t.points, t.digest.Sum64())
	}
}

// Say prints an interesting event: seconds, who, what, details.
func (t *Trace) Say(now time.Duration, who string, k Kind, format string, args ...any) {
	if t.Line == nil && t.film == nil {
		return
	}
	text := fmt.Sprintf(format, args...)
	if t.film != nil {
		t.film.Says(t.world, who, k, text)
	}
	if t.Line != nil {
		t.Line(FixedColumns(now, who, KindNames[k], text))
	}
}

// FixedColumns is a line of the trace: seconds, who, what, details.
func FixedColumns(at time.Duration, who, kind, text string) string {
	return fmt.Sprintf("%11.6f  %-9s %-9s %s", at.Seconds(), who, kind, text)
}

// Hash is the running hash so far; equal hashes mean equal runs.
func (t *Trace) Hash() uint64 { return t.digest.Sum64() }

// Points are the running hash after each 1,024 events: the first pair of two
// runs' points that differs tells where they parted.
func (t *Trace) Points() []uint64 { return t.points }
