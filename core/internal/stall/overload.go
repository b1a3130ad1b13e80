// Package stall detects that a node is overloaded or that its disk hangs. The caller supplies the time.
//
// A node is overloaded if it exchanges 8 MiB/s or more with its peers and its work runs late. It counts
// as overloaded for another 10 s afterward. Meanwhile it does not balance leaders, and waits longer
// before a failover: 3 s more for a silent peer, and 10 s more for a stalled disk. A closed connection
// still causes one at once. Such traffic without delays gives a silent peer 0.7 s more. The rate is lower
// on a node with less than 1 GiB of memory, whose append window is smaller.
package stall

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// A saturated node, or one with a saturated disk, responds late without having failed. Elections
// would move its load to nodes that are just as busy, and add their own. A node that moves bulk
// data and sees delays therefore waits longer for silent peers and for its disk, and starts no
// leadership transfers for balance. A closed connection is still acted on at once.

const (
	// Grace is added to the election timeout during overload.
	Grace = 3 * time.Second
	// busyGrace is added during bulk traffic. A burst can silence a node before anybody has seen a shorter delay.
	busyGrace = 700 * time.Millisecond
	// overloadMemory is how long bulk traffic, and a delay during it, count.
	overloadMemory = 10 * time.Second
	// minBulkBytes per second are needed for bulk traffic, however small the replication window is.
	minBulkBytes = 128 << 10
)

// Overload detects delays that coincide with bulk traffic. A delay alone may be a pause or a
// network fault, which must not slow down the next failover.
type Overload struct {
	WindowBytes int           // of replication; so much in a second is bulk traffic
	Tolerance   time.Duration // the longest delay that does not count

	bytes     int // exchanged with peers in the second that ends at secondEnd
	secondEnd model.Mono
	busyUntil model.Mono
	until     model.Mono
}

// Active reports whether the node is overloaded.
func (o *Overload) Active(now model.Mono) bool { return now < o.until }

// Busy reports whether a delay would make the node overloaded.
func (o *Overload) Busy(now model.Mono) bool { return now < o.busyUntil }

// Grace returns how much longer than the election timeout a peer may be silent.
func (o *Overload) Grace(now model.Mono) time.Duration {
	switch {
	case o.Active(now):
		return Grace
	case o.Busy(now):
		return busyGrace
	}
	return 0
}

// CountTraffic takes the size of a packet to or from a peer.
func (o *Overload) CountTraffic(now model.Mono, bytes int) {
	if now >= o.secondEnd {
		o.bytes, o.secondEnd = 0, now.Add(time.Second)
	}
	if o.bytes += bytes; o.bytes >= max(o.WindowBytes, minBulkBytes) {
		o.busyUntil = now.Add(overloadMemory)
	}
}

// ObserveDelay takes the time by which a timer, a peer's response or an fsync was late.
func (o *Overload) ObserveDelay(now model.Mono, late time.Duration) {
	if late > o.Tolerance && o.Busy(now) {
		o.until = now.Add(overloadMemory)
	}
}
