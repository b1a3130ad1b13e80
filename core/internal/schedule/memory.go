package schedule

import (
	"time"

	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/model"
)

// stallAfter is how long a read or transfer counts toward the node's limits. Otherwise a few topics whose
// partitions or object store are unavailable would stop the releases of all others.
const stallAfter = 2 * time.Second

// memory is a Releaser's part of the node's limits.
type memory struct {
	node    *nodelimit.Scheduling
	sharing bool // it is a user of node.Windows

	readSlot *nodelimit.Claim
	// releaseBytes covers a release. It also covers a message that exceeds the window's share, from the time
	// that the message is due.
	releaseBytes *nodelimit.Claim
	copyBytes    *nodelimit.Claim

	readSince model.Mono // when the read in progress began
	// busySince is when the outbox was last free. It is 0 before the first Advance.
	busySince model.Mono
}

func newMemory(node *nodelimit.Scheduling, wake func()) memory {
	return memory{node: node, readSlot: node.Reads.NewClaim(wake),
		releaseBytes: node.Transfers.NewClaim(wake), copyBytes: node.Transfers.NewClaim(wake)}
}

// Stop returns everything to the node. The Releaser must not be advanced afterwards.
func (r *Releaser) Stop() {
	r.stopped = true
	r.releaseClaims()
	r.leaveWindows()
}

func (r *Releaser) releaseClaims() {
	r.readSlot.Release()
	r.releaseBytes.Release()
	r.copyBytes.Release()
	r.Shrink()
}

func (r *Releaser) joinWindows() {
	if !r.sharing {
		r.sharing = true
		r.node.Windows.Join(r)
	}
}

func (r *Releaser) leaveWindows() {
	if r.sharing {
		r.sharing = false
		r.node.Windows.Leave(r)
	}
}

// share returns the bytes that the window may hold without a claim.
func (r *Releaser) share() int { return min(r.limits.WindowBytes, r.node.Windows.Share()) }

func (r *Releaser) windowLimit() int { return max(r.share(), r.releaseBytes.Held()) }

// LoadedBytes returns the size of the window.
func (r *Releaser) LoadedBytes() int { return r.window.bytes }

// Shrink implements nodelimit.Shrinker. It unloads the messages that are due last.
func (r *Releaser) Shrink() {
	if r.window.bytes <= r.windowLimit() {
		return
	}
	for r.window.bytes > r.windowLimit() {
		evicted := r.window.removeLast()
		r.unloaded.lower(evicted.key())
		if r.pass != nil {
			r.pass.limit.lower(evicted.key()) // the window has no room for later messages either
		}
		if i := r.chunkAt(evicted.Offset); i < len(r.chunks) {
			r.chunks[i].earliest.lower(evicted.key())
		}
	}
	r.window.clip()
}

// first returns the key of the earliest known message, loaded or not.
func (r *Releaser) first() key {
	first := r.unloaded
	if len(r.window.records) > 0 {
		first.lower(r.window.records[0].key())
	}
	return first
}

// canLoad reports whether the window has room for a message if it holds no earlier one.
func (r *Releaser) canLoad(k key) bool {
	// During a release, the claim belongs to the messages in transit.
	claimed := !r.releasing && k.size <= r.releaseBytes.Held()
	return k.size <= r.share() || claimed
}

// outboxStalled reports whether one transfer has occupied the outbox for stallAfter.
func (r *Releaser) outboxStalled(now model.Mono) bool { return now.Sub(r.busySince) >= stallAfter }

// updateMemory takes what the next messages need from the node, and returns the rest.
func (r *Releaser) updateMemory(now model.Mono, wall model.Wall) {
	first := r.first()
	if len(r.window.records) > 0 || first.due <= wall+loadAhead {
		r.joinWindows()
	} else {
		r.leaveWindows() // topics with only distant messages do not lower the share of the others
	}
	readStalled := r.reading && now.Sub(r.readSince) >= stallAfter
	if readStalled {
		r.readSlot.Release()
	}
	stalled := r.outboxStalled(now)
	readsCopies := r.copiedTo < r.trimTo && !r.copiesWait(now)
	copying := r.copies != nil || readsCopies || (r.reading && r.trimTo != 0)
	if stalled || readStalled || r.readProblem != "" || !copying {
		r.copyBytes.Release()
	}

	// A slow read keeps this claim. Its message would otherwise be evicted on arrival, every time.
	oversizedDue := first.size > r.share() && first.due <= wall && r.readProblem == "" && !r.releasesPaused()
	switch {
	case stalled:
		r.releaseBytes.Release()
	case r.releasing:
	case oversizedDue:
		r.releaseBytes.Take(first.size)
	case !r.releaseBytes.Waiting():
		r.releaseBytes.Release() // it was granted, but its messages were canceled or have no turn
	}
	r.Shrink()
}
