package diskspace

import (
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// After a replicated batch did not fit, the next attempt follows within retryAfter, so a node
// that has refused nothing for forgetAfter is no longer waiting for space.
const (
	retryAfter  = 5 * time.Second
	forgetAfter = 2 * retryAfter
)

// Verdict is the result of a reservation.
type Verdict int

// Verdicts.
const (
	Reserved Verdict = iota
	Later            // it may fit after the next measurement or checkpoint
	Full             // it does not fit until space is freed
)

// Budget tracks one disk. All sizes are in bytes.
type Budget struct {
	low, high uint64

	free       uint64 // at the last measurement
	unmeasured uint64 // at least what has been or will be written after that measurement was taken
	unwritten  uint64 // likewise, after it was passed to Measure
	checkpoint uint64 // the size of the last checkpoint, for which the next one needs room

	// A restart writes the journal's batches to the segments again, and keeps the old files meanwhile.
	replay  uint64 // journal bytes that a restart would replay
	covered uint64 // the part of replay that the checkpoint in progress releases
	carried uint64 // the part of replay that the last checkpoint wrote itself

	belowLow  bool   // free fell below low and has not reached high since
	refused   uint64 // the room that a batch last lacked here, although a quorum had it; 0: none is waiting
	refusedAt model.Mono

	// Writes have been throttled since throttledSince. That ends at throttledUntil, unless another one is.
	throttledSince, throttledUntil model.Mono
}

// New returns a budget that is unlimited until the first measurement.
func New(low, high uint64) Budget { return Budget{low: low, high: high, free: math.MaxInt64} }

// EntryCost is the most that a batch in a raft entry occupies at a time: its journal record, a
// second one if a checkpoint comes before it is applied, and its place in a segment.
func EntryCost(batchBytes int) uint64 {
	const recordOverhead = 128
	return 3 * uint64(batchBytes+recordOverhead)
}

// Measure records the free space, and how much of what the node has accepted is not written yet.
func (b *Budget) Measure(now model.Mono, free, unwritten uint64) {
	b.free, b.unmeasured, b.unwritten = free, max(b.unwritten, unwritten), unwritten
	b.belowLow = free < b.low || b.belowLow && free < b.high
	if b.refused <= b.usable() || !b.belowLow && now.Sub(b.refusedAt) >= forgetAfter {
		b.refused = 0
	}
}

// Free returns the last measurement.
func (b *Budget) Free() uint64 { return b.free }

// Low reports whether the node must refuse publishes, and tell its peers not to rely on it.
func (b *Budget) Low() bool { return b.belowLow || b.refused > 0 }

// Exhausted reports whether fetching more batches from other replicas is pointless for now.
// That ends even if no space is freed: a copy takes single batches, and needs less than a refused append.
func (b *Budget) Exhausted(now model.Mono) bool {
	return b.refused > 0 && now.Sub(b.refusedAt) < retryAfter
}

func (b *Budget) usable() uint64 { return b.free - min(b.free, b.low/2+b.checkpoint+b.carried) }

// transient returns the part of the usable space that is taken until the next measurement or checkpoint.
func (b *Budget) transient() uint64 { return b.unmeasured + b.replay - b.carried }

// Reserve takes space for a write if there is enough.
func (b *Budget) Reserve(bytes uint64) Verdict {
	switch usable := b.usable(); {
	case bytes > usable:
		return Full
	case bytes+b.transient() > usable:
		return Later
	}
	b.unmeasured += bytes
	b.unwritten += bytes
	return Reserved
}

// ReserveReplicated is Reserve for batches from another replica. The replica cannot advance
// without them, so the disk counts as low while they do not fit.
func (b *Budget) ReserveReplicated(now model.Mono, bytes uint64) bool {
	verdict := b.Reserve(bytes)
	switch verdict {
	case Full:
		b.refused, b.refusedAt = bytes, now
	case Later:
		// The room may never come: unapplied entries hold some of it, and the refused append would commit them.
		isLasting := b.throttle(now, forgetAfter)
		if isLasting {
			b.refused, b.refusedAt = bytes+b.transient(), now
		}
	}
	return verdict == Reserved
}

// RefusedAlone records that Reserve refused a publish for which a quorum of other nodes has room. The disk then
// counts as low, so that one of them takes over: at once if the batch cannot fit, and otherwise if the refusals last.
func (b *Budget) RefusedAlone(now model.Mono, bytes uint64) {
	isLasting := b.throttle(now, retryAfter)
	if bytes > b.usable() || isLasting {
		b.refused, b.refusedAt = bytes+b.transient(), now
	}
}

// throttle records a refusal whose write is tried again within retryWithin.
// It reports whether such refusals have lasted for retryAfter.
func (b *Budget) throttle(now model.Mono, retryWithin time.Duration) bool {
	if now >= b.throttledUntil {
		b.throttledSince = now
	}
	b.throttledUntil = now.Add(retryWithin)
	return now.Sub(b.throttledSince) >= retryAfter
}

// Journaled records bytes that were added to the journal.
func (b *Budget) Journaled(bytes int64) { b.replay += uint64(bytes) }

// CheckpointStarted records how many of the journal's last bytes a checkpoint carried over into the new generation.
func (b *Budget) CheckpointStarted(carriedBytes int64) {
	b.carried = uint64(carriedBytes)
	b.covered = b.replay - b.carried
}

// CheckpointEncoded records the size of a checkpoint's state.
func (b *Budget) CheckpointEncoded(stateBytes int64) { b.checkpoint = uint64(stateBytes) }

// CheckpointDone records that the journal's earlier generations were released.
func (b *Budget) CheckpointDone() { b.replay, b.covered = b.replay-b.covered, 0 }

// JournalLimit is the size at which a checkpoint must release the journal, because it would
// otherwise take too much of the free space. A checkpoint always frees more than it writes.
func (b *Budget) JournalLimit(baseBytes int64) int64 {
	return max(int64(min(b.free/4, math.MaxInt64)), 2*(int64(b.checkpoint)+baseBytes), int64(b.low/16), 1<<10)
}
