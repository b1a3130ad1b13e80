package liveness

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Heartbeats are small, and have a connection of their own. They say nothing about a path that loses large packets, or
// about the other connections. A lane in doubt is therefore tested with a large packet:
//
//	proven  -> doubted   a connection has ended, or a leader cannot commit
//	doubted -> proven    the peer acknowledges a probe on that lane
//	doubted -> failed    the peer has handled later heartbeats, but none of several probes; the Peer is Stalled
//	failed  -> proven    the peer acknowledges a probe on that lane

// Lane is one of the ordered streams of packets to a peer.
type Lane uint8

// The lanes. Data can wait for a long time on a link that is only slow.
const (
	DataLane Lane = iota
	ControlLane
	Lanes
)

const (
	// ProbeBytes exceeds a jumbo frame.
	ProbeBytes = 10 << 10
	// probeTimeout is measured with the peer's confirmations, so a late or paused node fails no probe.
	probeTimeout = time.Second
	// maxFailedProbes allows for a lost probe, and for one that was sent before the connection was replaced.
	maxFailedProbes = 3
	// provenFor limits the probes on a slow link, where commits always wait.
	provenFor = 5 * time.Second
)

type probes struct {
	doubted     [Lanes]bool
	sentAt      model.Mono // 0: none since the doubt began
	failed      int        // in a row
	provenUntil model.Mono

	peerFailed bool       // the peer's last heartbeat said that its own probes fail
	stalledAt  model.Mono // valid while isStalled
}

func (pr *probes) hasDoubt() bool  { return pr.doubted != [Lanes]bool{} }
func (pr *probes) hasFailed() bool { return pr.failed >= maxFailedProbes }
func (pr *probes) isStalled() bool { return pr.hasFailed() || pr.peerFailed }

// IsStalled reports whether either node's probes fail. Unlike the state Stalled, that outlasts the end of a connection.
func (p *Peer) IsStalled() bool { return p.probes.isStalled() }

// changeProbes records when a change makes the peer Stalled.
func (p *Peer) changeProbes(now model.Mono, change func(*probes)) {
	wasStalled := p.IsStalled()
	change(&p.probes)
	if wasStalled || !p.IsStalled() {
		return
	}
	p.probes.stalledAt = now
	if p.state == Live {
		p.failures++
	}
}

// Doubt has the control lane tested, unless it has just passed. A probe on the data lane would wait behind the data.
func (p *Peer) Doubt(now model.Mono) {
	if now >= p.probes.provenUntil {
		p.probes.doubted[ControlLane] = true
	}
}

// Probe returns the lanes on which a probe is due.
func (p *Peer) Probe(now model.Mono, t Timing) (due [Lanes]bool) {
	if !p.isHeard() || !p.probes.hasDoubt() {
		return due
	}
	if sentAt := p.probes.sentAt; sentAt != 0 {
		if p.handled < sentAt.Add(probeTimeout) || p.Late(now, t) {
			return due
		}
		p.changeProbes(now, func(pr *probes) { pr.failed++ })
	}
	p.probes.sentAt = now
	return p.probes.doubted
}

// Prove takes the acknowledgement of any probe on a lane.
func (p *Peer) Prove(now model.Mono, lane Lane) {
	pr := &p.probes
	pr.doubted[lane] = false
	if pr.hasDoubt() {
		return
	}
	pr.sentAt = 0
	pr.failed = 0
	pr.provenUntil = now.Add(provenFor)
}
