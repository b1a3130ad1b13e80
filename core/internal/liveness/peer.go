package liveness

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// State is what this node thinks of a peer.
type State uint8

// The states; the package comment has their transitions.
const (
	Unknown State = iota
	Live
	OneWay
	Silent
	Closed
	Stalled
)

// String returns the state as a metric's label.
func (s State) String() string {
	return [...]string{"unknown", "live", "one_way", "silent", "closed", "stalled"}[s]
}

// Timing has the limits of all peers.
type Timing struct {
	Interval time.Duration // between heartbeats
	Timeout  time.Duration // without a packet
	// ConfirmTimeout is the limit without a confirmation. It is longer than Timeout, because the peer must first notice
	// that it hears this node.
	ConfirmTimeout time.Duration
	// Probes says that the peers acknowledge probes. No peer is Stalled otherwise.
	Probes bool
}

// Heartbeat is what two nodes exchange once per interval.
type Heartbeat struct {
	Sent model.Mono // on the sender's clock
	// Echo is the Sent of the last heartbeat that the sender's event loop has handled, or 0 if it does not hear the
	// receiver. Only the node that read a clock compares its values.
	Echo   model.Mono
	Wanted bool   // the sender watches the receiver, which must respond
	Claims uint64 // the digest of the groups that the sender leads and the receiver should follow
	// Stalled says that the sender's probes fail. It is not coded, because the kind of the packet's item carries it.
	Stalled bool
}

// Code implements wire.Coder.
func (h *Heartbeat) Code(c *wire.Codec) {
	wire.Int(c, &h.Sent)
	wire.Int(c, &h.Echo)
	c.Bool(&h.Wanted)
	wire.Uint(c, &h.Claims)
}

// Peer is the liveness of one other node. The zero value is Unknown.
type Peer struct {
	state    State  // never Stalled, which probes adds
	failures uint64 // transitions out of Live

	heardAt     model.Mono // of the last packet, if everHeard
	everHeard   bool
	confirmedAt model.Mono
	// The peer becomes Silent and OneWay at these times, if it is watched. confirmBy is 0 until a process is heard.
	hearBy, confirmBy model.Mono

	watched    bool       // at the last Check
	askedUntil model.Mono // see Ask
	owesReply  bool

	received model.Mono // the highest Heartbeat.Sent, on the peer's clock
	handled  model.Mono // the highest Heartbeat.Echo

	repair repairTimer
	probes probes
}

// State returns the present state.
func (p *Peer) State() State {
	if p.isHeard() && p.IsStalled() {
		return Stalled
	}
	return p.state
}

func (p *Peer) isHeard() bool { return p.state == Live || p.state == OneWay }

// Failures counts how often the peer has ceased to be Live.
func (p *Peer) Failures() uint64 { return p.failures }

// HeardAt returns the time of the last packet, or 0.
func (p *Peer) HeardAt() model.Mono { return p.heardAt }

// HeardWithin reports whether a packet has arrived in the last d, whatever has happened since.
func (p *Peer) HeardWithin(now model.Mono, d time.Duration) bool {
	return p.everHeard && now.Sub(p.heardAt) < d
}

// UnconfirmedFor returns for how long a peer that is not Live has owed a confirmation.
func (p *Peer) UnconfirmedFor(now model.Mono) time.Duration {
	if p.state == Live || p.confirmBy == 0 {
		return 0
	}
	return max(0, now.Sub(p.confirmBy))
}

// Handled returns a time on this node's clock. The peer's event loop has reached the packets that were sent by then.
func (p *Peer) Handled() model.Mono { return p.handled }

// Late reports whether a round trip through both event loops takes longer than the timeout.
func (p *Peer) Late(now model.Mono, t Timing) bool {
	// A heartbeat waits up to an interval for the response, which is then the latest for another interval.
	return p.handled != 0 && now.Sub(p.handled) > t.Timeout+2*t.Interval
}

// LiveUntil returns when a watched peer will cease to be Live unless it is heard, or when it did.
func (p *Peer) LiveUntil() model.Mono {
	if p.IsStalled() {
		return min(p.hearBy, p.confirmBy, p.probes.stalledAt)
	}
	return min(p.hearBy, p.confirmBy)
}

// Deadline returns when Check may change the state.
func (p *Peer) Deadline() model.Mono {
	if !p.watched || p.state != Live {
		return model.Never
	}
	return min(p.hearBy, p.confirmBy)
}

func (p *Peer) enter(s State) {
	if p.State() == Live && s != Live {
		p.failures++
	}
	p.state = s
}

// Heard takes the arrival of any packet.
func (p *Peer) Heard(now model.Mono, t Timing) {
	p.heardAt = now
	p.everHeard = true
	p.hearBy = now.Add(t.Timeout)
	if p.confirmBy == 0 { // a new process has had no chance to confirm
		p.confirmBy = now.Add(t.ConfirmTimeout)
	}
	switch {
	case p.state == Live:
	case now < p.confirmBy:
		p.enter(Live)
	default:
		p.enter(OneWay)
	}
}

// Confirm takes the evidence that the peer hears this node. Its packet has been passed to Heard.
func (p *Peer) Confirm(now model.Mono, t Timing) {
	p.confirmedAt = now
	p.confirmBy = now.Add(t.ConfirmTimeout)
	p.askedUntil = 0
	p.enter(Live)
}

// Receive takes a heartbeat, after Heard. It returns false if a later one has overtaken it.
func (p *Peer) Receive(now model.Mono, t Timing, h Heartbeat) bool {
	if h.Sent < p.received {
		return false
	}
	p.received = h.Sent
	p.owesReply = p.owesReply || h.Wanted
	p.changeProbes(now, func(pr *probes) { pr.peerFailed = h.Stalled })
	if h.Echo != 0 {
		p.handled = max(p.handled, min(h.Echo, now))
		p.Confirm(now, t)
	}
	return true
}

// Close takes the end of a connection.
func (p *Peer) Close() {
	p.enter(Closed)
	p.probes.doubted = [Lanes]bool{DataLane: true, ControlLane: true}
}

// Restart forgets what was known of the peer's previous process.
func (p *Peer) Restart() {
	p.Close()
	*p = Peer{state: p.state, failures: p.failures, heardAt: p.heardAt, everHeard: p.everHeard}
}

// Ask makes this node watch the peer until its next confirmation, unless the last one is recent. Repeated calls thus
// notice the failure of a peer that shares no group with this node.
func (p *Peer) Ask(now model.Mono, t Timing) {
	if now.Sub(p.confirmedAt) >= t.Timeout {
		p.askedUntil = now.Add(t.ConfirmTimeout + t.Timeout)
	}
}

// Excuse extends the timeouts by a time in which this node did not run, and so could not read the peer's packets.
func (p *Peer) Excuse(now model.Mono, t Timing, absent time.Duration) {
	if p.state == Live {
		p.hearBy = min(p.hearBy.Add(absent), now.Add(t.Timeout))
		p.confirmBy = min(p.confirmBy.Add(absent), now.Add(t.ConfirmTimeout))
	}
}

// Check applies the timeouts. sharesGroups says that one of the two nodes leads a group that the other follows.
func (p *Peer) Check(now model.Mono, t Timing, sharesGroups bool) {
	wasWatched := p.watched
	if !t.Probes {
		p.probes = probes{}
	}
	isProbed := p.state == Live && (p.probes.hasDoubt() || p.IsStalled())
	p.watched = sharesGroups || now < p.askedUntil || p.state == OneWay || isProbed
	switch {
	case !p.watched || !p.isHeard():
	case !wasWatched && p.state == Live: // it has owed no heartbeats so far
		p.hearBy = max(p.hearBy, now.Add(t.Timeout))
		p.confirmBy = max(p.confirmBy, now.Add(t.ConfirmTimeout))
	case now >= p.hearBy:
		p.enter(Silent)
	case now >= p.confirmBy:
		p.enter(OneWay)
	}
}

// Heartbeat returns this interval's heartbeat without its digest, if one is due.
func (p *Peer) Heartbeat(now model.Mono) (h Heartbeat, due bool) {
	h = Heartbeat{Sent: now, Wanted: p.watched, Stalled: p.probes.hasFailed()}
	if p.isHeard() {
		h.Echo = p.received
	}
	due = p.watched || p.owesReply
	p.owesReply = false
	return h, due
}
