package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// A saturated node, or one with a saturated disk, responds late without having failed. Elections
// would move its load to nodes that are just as busy, and add their own. A node that moves bulk
// data and sees delays therefore waits longer for silent peers and for its disk, and starts no
// leadership transfers for balance. A closed connection is still acted on at once.

const (
	// overloadGrace is added to the election timeout during overload.
	overloadGrace = 3 * time.Second
	// overloadDiskFactor multiplies the time after which a disk counts as stalled.
	overloadDiskFactor = 5
	// overloadMemory is how long bulk traffic, and a delay during it, count.
	overloadMemory = 10 * time.Second
	// minBulkBytes per second are needed for bulk traffic, however small the replication window is.
	minBulkBytes = 128 << 10
)

// overload detects delays that coincide with bulk traffic. A delay alone may be a pause or a
// network fault, which must not slow down the next failover.
type overload struct {
	*env
	bytes     int // exchanged with peers in the second that ends at secondEnd
	secondEnd model.Mono
	busyUntil model.Mono
	until     model.Mono
}

// Overloaded reports whether the node currently waits longer for silent peers.
func (s *Shard) Overloaded() bool { return s.overload.active() }

func (o *overload) active() bool { return o.now.Mono < o.until }

// countTraffic takes the size of a packet to or from a peer.
func (o *overload) countTraffic(bytes int) {
	now := o.now.Mono
	if now >= o.secondEnd {
		o.bytes, o.secondEnd = 0, now.Add(time.Second)
	}
	if o.bytes += bytes; o.bytes >= max(o.cfg.Limits.InflightBytes, minBulkBytes) {
		o.busyUntil = now.Add(overloadMemory)
	}
}

// observeDelay takes the time by which a timer, a peer's response or an fsync was late.
func (o *overload) observeDelay(late time.Duration) {
	if late > o.cfg.Timing.Election/4 && o.now.Mono < o.busyUntil {
		o.until = o.now.Mono.Add(overloadMemory)
	}
}

// observePacket is called before a packet counts as contact with its sender.
func (s *Shard) observePacket(p *peer, bytes int) {
	s.overload.countTraffic(bytes)
	if expected := s.beatAt != model.Never && p.beaten == s.beats; expected && !p.down && s.peers.reachable(p) {
		s.overload.observeDelay(s.now.Mono.Sub(p.heard) - s.cfg.Timing.Heartbeat)
	}
}

// grace returns how much longer than the election timeout a node may be silent.
func (ps *peerSet) grace(node model.NodeID) time.Duration {
	if !ps.overload.active() {
		return 0
	}
	if p := ps.get(node); p == nil || p.down {
		return 0
	}
	return overloadGrace
}
