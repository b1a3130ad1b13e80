package pull

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// rangeBytes bounds the encoding of one range of a raw response, without its batches.
	rangeBytes = 56
	// maxDecompressBytes bounds the compressed batches that one response takes messages
	// from, by their expanded size. The first batch always fits.
	maxDecompressBytes = 32 << 20
)

// Budget holds a response to max_bytes. Messages count with their uncompressed
// size, except in a compressed batch that goes out whole.
type Budget struct {
	limit, used int
	// Framing that counts in addition to the messages.
	perRange, perBatch, perMessage int
	keepsBatches                   bool // a batch that is taken whole goes out as stored

	decompressed int
	lastBatch    *byte // the last batch counted in decompressed
	refused      int   // cost of the message at which the last call of take stopped; 0: none
	overflowed   bool  // some message did not fit into the response
}

// NewBudget returns the budget of a response of decoded messages or of raw batches.
// If scattered is true, each message may end up in a range of its own.
func NewBudget(maxBytes uint32, decoded, scattered bool) Budget {
	b := Budget{limit: int(maxBytes)}
	switch {
	case decoded:
	case scattered:
		b.perMessage = rangeBytes + batch.HeaderSize + batch.TableEntry
	default:
		b.perRange, b.perBatch, b.perMessage = rangeBytes, batch.HeaderSize, batch.TableEntry
		b.keepsBatches = true
	}
	return b
}

func (b *Budget) full() bool { return b.used >= b.limit }

// Take charges the longest prefix of [from, to) that fits and returns its end. The first
// message of a response always fits. Beyond its first message, the prefix also stays
// within share bytes.
func (b *Budget) Take(views []batch.View, from, to model.Offset, share int) model.Offset {
	at, framing, limit := from, b.perRange, min(b.limit, b.used+share)
	b.refused = 0
	for _, v := range views {
		if at >= to || v.Base() > at {
			break
		}
		first, end := v.Span(at, to)
		if first == end {
			continue
		}
		if !b.decompress(v) {
			break
		}
		framing += b.perBatch
		if whole := framing + b.bodyBytes(v) + end*b.perMessage; end-first == int(v.Count()) && b.used+whole <= limit {
			b.used, at, framing = b.used+whole, v.Next(), 0
			continue
		}
		for i := first; i < end; i++ {
			_, size := v.Entry(i)
			cost := framing + b.perMessage + int(size)
			if b.used > 0 && b.used+cost > b.limit || at > from && b.used+cost > limit {
				b.refused, b.overflowed = cost, b.overflowed || b.used+cost > b.limit
				return at
			}
			b.used, at, framing = b.used+cost, at+1, 0
		}
	}
	return at
}

func (b *Budget) bodyBytes(v batch.View) int {
	if b.keepsBatches && v.ExpandedSize() <= batch.MaxWholeBytes {
		return min(len(v.Body()), int(v.RawSize()))
	}
	return int(v.RawSize())
}

// decompress charges a batch toward maxDecompressBytes and reports whether it fits.
func (b *Budget) decompress(v batch.View) bool {
	if v.Compression() == batch.None || b.lastBatch == &v[0] {
		return true
	}
	if b.decompressed > 0 && b.decompressed+v.ExpandedSize() > maxDecompressBytes {
		b.refused, b.overflowed = b.limit, true
		return false
	}
	b.decompressed, b.lastBatch = b.decompressed+v.ExpandedSize(), &v[0]
	return true
}

// scattered reports whether the coordinator may split the granted ranges anywhere: around
// messages leased to other members, or at each redelivered message. An ordered grant
// announces redeliveries by setting Room.
func (r *round) scattered() bool {
	return r.shared() || r.granted.Room > 0
}

// fit returns the end of the prefix of [from, to) that the response has room for.
func (r *round) fit(w *walk, views []batch.View, from, to model.Offset) model.Offset {
	b := &r.budget
	share := b.limit
	if r.req.Unpacked {
		share = int(w.room)
	}
	if share == 0 || b.full() {
		return from
	}
	before := b.used
	end := b.Take(views, from, to, share)
	w.room -= min(w.room, uint32(b.used-before))
	if end > from || w.taken || b.refused <= b.used || r.h.Rand()%2 == 0 {
		w.taken = w.taken || end > from
		return end
	}
	// The partition's next message is larger than everything gathered so far and does not
	// fit beside it. It sometimes goes out alone instead; otherwise a trickle of small
	// messages from partitions that respond sooner would hold it back forever.
	r.ranges, b.used = nil, b.limit
	return from + 1
}
