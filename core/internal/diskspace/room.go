package diskspace

import "math"

// Room is the space for batches that a node reports to its peers: one more than the number of KiB,
// so that zero means that the node has reported nothing.
type Room uint32

// maxRoom, 256 GiB, takes four bytes in a packet.
const maxRoom Room = 1<<28 - 1

// Room returns what leaders may send to this node. It is a little less than the node would accept,
// so that the small writes made while a batch is on its way do not take the batch's place.
func (b *Budget) Room() Room {
	usable := b.usable()
	return Room(min((usable-min(usable, b.unmeasured+b.low/16))>>10+1, uint64(maxRoom)))
}

// Fits is the verdict on a write to a peer's disk. The peer's report may or may not include the
// batches that this node has accepted lately, so the verdict is Later while it depends on them.
func (b *Budget) Fits(bytes uint64, peer Room) Verdict {
	recent := b.unmeasured
	if b.free == math.MaxInt64 { // without measurements, it only grows
		recent = 0
	}
	switch room := peer.bytes(); {
	case peer == 0 || bytes+recent <= room:
		return Reserved
	case bytes <= room+recent:
		return Later
	}
	return Full
}

// Pressure says how far low disks restrict a partition.
type Pressure uint8

// The values of Pressure.
const (
	NoPressure   Pressure = iota
	LowPressure           // publishes fail
	HighPressure          // no release of scheduled messages may start either
)

// A release frees space only later, when its messages are trimmed in both of their logs. So it leaves
// a part of a low disk to the copies that come before a trim. It needs more room to start than to be stored,
// because a release that is refused blocks those copies.

// MayStartRelease reports whether a node with a low disk has room for another release.
func (b *Budget) MayStartRelease(room Room) bool { return room.bytes() >= b.low/4 }

// MayStoreRelease reports whether a node with a low disk has room for a release that has started.
func (b *Budget) MayStoreRelease(room Room) bool { return room.bytes() >= b.low/8 }

func (r Room) bytes() uint64 { return uint64(max(r, 1)-1) << 10 }
