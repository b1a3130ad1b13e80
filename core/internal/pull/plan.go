package pull

import (
	"math"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A read returns at least one batch, whatever its limits, so reading all partitions at once
// could load many times what a response holds. A round therefore reads its partitions in
// windows. The first window asks one partition for everything, and each later one asks as many
// as the round's own results call for. Partitions known to hold little are read alongside.

const (
	// maxWindow bounds the reads of a window.
	maxWindow = 64
	// windowGrowth bounds a window to this many times the partitions read so far.
	windowGrowth = 8

	// Concurrent shared pulls read the same messages, so each reads and offers the coordinator up to
	// maxSpare more than it wants, unless the grant ends sooner. If most are spare, it reads spareBytes.
	maxSpare   = 1000
	spareBytes = 256 << 10
)

// amount is a number of messages and of bytes.
type amount struct{ messages, bytes uint64 }

// per returns one of n equal parts, rounded up.
func (a amount) per(n int) amount {
	parts := uint64(n)
	return amount{(a.messages + parts - 1) / parts, (a.bytes + parts - 1) / parts}
}

// plan sizes the reads of a round.
type plan struct {
	limit     amount // of the response
	taken     amount
	spare     uint64 // messages to read beyond the limit, until the first is taken
	readBytes uint64 // limit for one window; 0: none
	filtered  bool   // a read yields only a part of its bytes
}

// satisfied reports whether the response is not worth another window. Half of the bytes are
// enough, because a further batch would probably be cut and be read again by the next pull.
// A filtered response is filled further, because each one costs the coordinator a log entry.
func (p plan) satisfied() bool {
	enough := p.limit.bytes / 2
	if p.filtered {
		enough = p.limit.bytes - p.limit.bytes/8
	}
	return p.taken.messages >= p.limit.messages || p.taken.bytes > enough
}

// missing returns what the next window reads in total. The plan must not be satisfied.
func (p plan) missing() amount {
	a := amount{p.limit.messages - p.taken.messages, p.limit.bytes - p.taken.bytes}
	if p.filtered {
		a.bytes = p.limit.bytes
	}
	if p.taken.messages == 0 {
		if a.messages += p.spare; p.spare > p.limit.messages {
			a.bytes = min(a.bytes, spareBytes)
		}
	}
	if p.readBytes > 0 {
		a.bytes = min(a.bytes, p.readBytes)
	}
	return a
}

// width returns how many partitions with a possible backlog the next window reads: enough to
// supply what is missing if they yield as much as the partitions read so far.
func (p plan) width(read int) int {
	n, missing := uint64(read), p.missing()
	width := min(n*windowGrowth, maxWindow)
	if p.taken.messages > 0 {
		width = min(width, n*missing.messages/p.taken.messages, n*missing.bytes/max(p.taken.bytes, 1))
	}
	return int(max(width, 1))
}

// span returns how many offsets from the start of a granted range hold count messages that are
// not excluded. The excluded ranges ascend.
func span(granted call.Range, excluded []call.Range, count uint64) uint32 {
	end := granted.From + model.Offset(count)
	for _, x := range excluded {
		if x.From >= end {
			break
		}
		end += max(x.To, granted.From) - max(x.From, granted.From)
	}
	if granted.To != 0 {
		end = min(end, granted.To)
	}
	return uint32(min(max(end, granted.From)-granted.From, math.MaxUint32))
}
