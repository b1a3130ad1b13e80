package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file detects that a node's disk hangs. The caller supplies the time.

// A disk that hangs completes nothing and reports nothing, for seconds or for good: a
// controller that resets, a network volume without its network. Heartbeats need no disk, so
// raft keeps a leader whose log nobody can extend, and its partitions would stand still for
// as long. Whoever finds that of its own disk lets others lead until the disk is back.

// Looks are what counts, not time: a process that was itself stopped for a while has
// looked once, and then reads that the disk was done long ago.
const (
	diskLookEvery = 500 * time.Millisecond
	diskHangsFrom = 4 // looks in a row at which a sync is owed and nothing has become durable since the one before
	// A disk that was slow soon after it took Disk.BusyBytes in a second is saturated rather than stalled, and so are
	// probably those of the other nodes. For saturatedFor, it gets saturatedFactor times as many looks. A failing disk
	// cannot keep up that rate, so it cannot renew this.
	saturatedFor    = 10 * time.Second
	saturatedFactor = 5
)

// diskStall looks at the journal while it owes a sync.
type diskStall struct {
	At        model.Mono // of the next look; starts at model.Never
	Hangs     bool
	BusyBytes int

	durable uint64 // as it was at the last look
	looks   int    // that saw the same

	bytes          int // durable in the second that ends at secondEnd
	secondEnd      model.Mono
	busyUntil      model.Mono
	saturatedUntil model.Mono
}

// Begin is called when a sync was asked for.
func (d *diskStall) Begin(now model.Mono) {
	if d.At == model.Never {
		d.At = now.Add(diskLookEvery)
	}
}

// Look takes the sequences of the last record that asked for a sync and of the last durable one.
// It reports whether the disk has just begun to count as hanging.
func (d *diskStall) Look(now model.Mono, synced, durable uint64) bool {
	if now < d.At {
		return false
	}
	if synced <= durable {
		d.At, d.looks = model.Never, 0
		return false
	}
	if d.At = now.Add(diskLookEvery); d.durable != durable {
		d.durable, d.looks = durable, 0
		return false
	}
	limit := diskHangsFrom
	if d.saturated(now) {
		limit *= saturatedFactor
	}
	d.looks++
	began := d.looks >= limit && !d.Hangs
	d.Hangs = d.Hangs || began
	return began
}

// Stalled returns for how long no record has become durable.
func (d *diskStall) Stalled() time.Duration { return time.Duration(d.looks) * diskLookEvery }

// saturated reports whether the disk has lately been slow under heavy load.
func (d *diskStall) saturated(now model.Mono) bool { return now < d.saturatedUntil }

// Progress is called with the size of the records that became durable.
func (d *diskStall) Progress(now model.Mono, bytes int) {
	if wasSlow := d.looks > 0; wasSlow && now < d.busyUntil {
		d.saturatedUntil = now.Add(saturatedFor)
	}
	if now >= d.secondEnd {
		d.bytes, d.secondEnd = 0, now.Add(time.Second)
	}
	d.bytes += bytes / (1 + int(d.Stalled()/time.Second)) // a slow sync's records took several seconds
	if d.bytes >= d.BusyBytes {
		d.busyUntil = now.Add(saturatedFor)
	}
	d.looks, d.Hangs = 0, false
}
