// Package link tracks the data that is in transit between this node and one peer.
//
// Bulk data travels on one ordered connection in each direction. A probe is a numbered request on
// that connection, and its response returns on the opposite one. When it has returned, everything
// that this node sent before the probe has arrived or is lost, and so has everything that the peer
// sent before it received the probe. That tells a slow link from a lost packet.
//
// The caller sends a probe after the step's data whenever NextProbe returns one, passes the
// responses to Confirm, and calls Reset when the connection is lost.
package link

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// probeInterval is the time after which an unanswered probe is followed by another.
const probeInterval = 250 * time.Millisecond

// Mark is a position in the link's traffic: the number of the first probe sent after it, from 1.
type Mark uint64

// Link is the state of the probes to one peer. The zero value is an idle link.
type Link struct {
	sent, confirmed, wanted Mark // the highest of each
	retryAt                 model.Mono
}

// Mark returns the current position and asks for a probe.
func (l *Link) Mark() Mark {
	l.wanted = l.sent + 1
	return l.wanted
}

// Drained reports whether the traffic before m is no longer in transit.
func (l *Link) Drained(m Mark) bool { return m <= l.confirmed }

// NextProbe returns the number of the probe to send now, if one is due.
func (l *Link) NextProbe(now model.Mono) (Mark, bool) {
	if l.Drained(l.wanted) || l.wanted <= l.sent && now < l.retryAt {
		return 0, false
	}
	l.sent, l.retryAt = l.sent+1, now.Add(probeInterval)
	return l.sent, true
}

// Confirm takes the response to a probe.
func (l *Link) Confirm(probe Mark) {
	if probe <= l.sent {
		l.confirmed = max(l.confirmed, probe)
	}
}

// Reset treats all traffic so far as lost.
func (l *Link) Reset() {
	l.sent = max(l.sent, l.wanted)
	l.confirmed = l.sent
}

// Window counts the bytes of one kind of traffic that are not confirmed yet.
type Window struct {
	bytes    int
	unmarked int     // the part of bytes that is in no round
	rounds   []round // oldest first
}

type round struct {
	mark  Mark
	bytes int
}

// Bytes returns the number of bytes that may still be in transit.
func (w *Window) Bytes() int { return w.bytes }

// Add counts bytes that are being sent.
func (w *Window) Add(bytes int) { w.bytes, w.unmarked = w.bytes+bytes, w.unmarked+bytes }

// Advance releases confirmed bytes, and asks for a probe once more than step bytes follow the last.
func (w *Window) Advance(l *Link, step int) {
	for len(w.rounds) > 0 && l.Drained(w.rounds[0].mark) {
		w.bytes -= w.rounds[0].bytes
		w.rounds = w.rounds[1:]
	}
	if w.unmarked > step {
		w.rounds = append(w.rounds, round{l.Mark(), w.unmarked})
		w.unmarked = 0
	}
}
