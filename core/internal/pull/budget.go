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
// size, except in a compressed batch that goes out whole and expands to at most 8 MiB. In ordered mode,
// acks or nacks during a pull of raw batches, or before its repetition, can make the response larger.
// A Kafka consumer gets whole batches of a Kafka producer; see call.Fetch.KafkaBatches.
// A pull can also return as little as half of max_bytes although more is available.
type Budget struct {
	// KeepsKafka says that a whole batch.Kafka goes out as stored. Otherwise it counts as uncompressed.
	KeepsKafka bool

	limit, used int
	// Framing that counts in addition to the messages.
	perRange, perBatch, perMessage int
	keepsBatches                   bool // a batch that is taken whole goes out as stored
	decoded                        bool

	decompressed int
	lastBatch    *byte // the last batch counted in decompressed
	closed       bool  // a message did not fit; later ones must not overtake it
}

// NewBudget returns the budget of a response of decoded messages or of raw batches.
// If scattered is true, each message may end up in a range of its own.
func NewBudget(maxBytes uint32, decoded, scattered bool) Budget {
	b := Budget{limit: int(maxBytes), decoded: decoded}
	switch {
	case decoded:
	case scattered:
		b.perMessage = rangeBytes + batch.HeaderSize + batch.TableEntry
	default:
		b.perRange, b.perBatch, b.perMessage = rangeBytes, batch.HeaderSize, batch.TableEntry
		b.keepsBatches = true
		b.limit -= b.limit / batch.MinSharedRun * 2 * rangeBytes // see batch.Slicer.Runs
	}
	return b
}

// Take charges the longest prefix of [from, to) that fits and returns its end. The first
// message of a response always fits.
func (b *Budget) Take(views []batch.View, from, to model.Offset) model.Offset {
	at, framing := from, b.perRange
	for _, v := range views {
		if b.closed || at >= to || v.Base() > at {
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
		isWhole := end-first == int(v.Count())
		// The rest of a batch that is cut would have to be converted too.
		indivisible := isWhole && b.forKafkaConsumer(v)
		wholeBytes := framing + b.bodyBytes(v) + end*b.perMessage
		if (isWhole && b.used+wholeBytes <= b.limit) || (indivisible && b.used == 0) {
			b.used, at, framing = b.used+wholeBytes, v.Next(), 0
			continue
		}
		if indivisible {
			b.closed = true
			break
		}
		if b.keepsBatches && len(v) >= batch.MinSharedRun && b.used > b.limit-b.limit/8 && b.used+len(v) > b.limit {
			b.closed = true // a cut batch is copied, and read again by the next pull
			break
		}
		for i := first; i < end; i++ {
			_, size := v.Entry(i)
			cost := framing + b.perMessage + int(size)
			if b.used > 0 && b.used+cost > b.limit {
				b.closed = true
				return at
			}
			b.used, at, framing = b.used+cost, at+1, 0
		}
	}
	return at
}

// TakeMessages is Take for up to count messages. It passes the gaps of a compacted log.
func (b *Budget) TakeMessages(views []batch.View, from, count model.Offset) model.Offset {
	for len(views) > 0 && count > 0 {
		n := 1
		for n < len(views) && views[n].Base() == views[n-1].Next() {
			n++
		}
		start := max(from, views[0].Base())
		end := b.Take(views[:n], start, start+count)
		if end > start {
			from = end
		}
		if end < views[n-1].Next() {
			break
		}
		views, count = views[n:], count-(end-start)
	}
	return from
}

// forKafkaConsumer reports whether the batch goes out as a Kafka batch; see call.Fetch.KafkaBatches.
func (b *Budget) forKafkaConsumer(v batch.View) bool {
	return b.decoded && b.KeepsKafka && v.Compression() == batch.Kafka
}

func (b *Budget) bodyBytes(v batch.View) int {
	if b.forKafkaConsumer(v) {
		return len(v.Body())
	}
	isConverted := v.Compression() == batch.Kafka && !b.KeepsKafka
	if b.keepsBatches && !isConverted && v.ExpandedSize() <= batch.MaxWholeBytes {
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
		b.closed = true
		return false
	}
	b.decompressed, b.lastBatch = b.decompressed+v.ExpandedSize(), &v[0]
	return true
}
