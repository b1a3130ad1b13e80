package batch

import (
	"errors"
	"hash/crc32"

	"github.com/tapedeck/tapedeck/core/model"
)

// Slicer cuts ranges of messages out of stamped batches. It keeps the body of the
// last batch, so consecutive ranges of one batch decompress it once.
type Slicer struct {
	Unpack Unpack // may be nil if no batch is compressed
	// KeepKafka says that the receiver reads the compression Kafka. Otherwise such batches are converted.
	KeepKafka bool
	// PackS2 appends raw in the format S2, for converted batches. If it is nil, they are not compressed.
	PackS2 func(dst, raw []byte) []byte

	batch View
	body  []byte // of batch, decompressed
	index int    // the message that starts at body[pos]
	pos   int
}

// Span returns the indexes [first, end) of the batch's messages with offsets in [from, to).
func (v View) Span(from, to model.Offset) (first, end int) {
	from, to = max(from, v.Base()), min(to, v.Next())
	if from >= to {
		return 0, 0
	}
	return int(from - v.Base()), int(to - v.Base())
}

// sliceSize is the size of an uncompressed batch of messages [first, end).
func (v View) sliceSize(first, end int) int {
	if end-first == int(v.Count()) {
		return v.ExpandedSize()
	}
	return HeaderSize + TableEntry*(end-first) + v.rawBytes(first, end)
}

// MaxWholeBytes is the expanded size up to which a response counts a compressed batch with its stored size.
const MaxWholeBytes = model.MaxRequestBytes

// sendWhole reports whether the stored batch can stand in for a slice of messages [first, end). It
// must hold no others, because the receiver may not be allowed to read them, and be no larger.
func (s *Slicer) sendWhole(v View, first, end int) bool {
	return end-first == int(v.Count()) && len(v) <= v.ExpandedSize() && !s.converts(v)
}

func (s *Slicer) converts(v View) bool { return v.Compression() == Kafka && !s.KeepKafka }

// SplitShared is Split, except that each view's capacity extends to the end of the run.
// Slicer.Run can then join adjacent views without copying. Do not append to them.
func SplitShared(run []byte) ([]View, error) {
	views, err := Split(run)
	for i, v := range views {
		views[i], run = run[:len(v):len(run)], run[len(v):]
	}
	return views, err
}

// Run returns batches, laid end to end, that hold the messages [from, to) and no others.
// The result is never larger than uncompressed batches of those messages. It may alias the input.
func (s *Slicer) Run(batches []View, from, to model.Offset) ([]byte, error) {
	if len(batches) == 0 {
		return nil, nil
	}
	if n, size := s.adjacent(batches, from, to); n == len(batches) {
		return batches[0][:size:size], nil
	}
	total := 0
	for _, v := range batches {
		if first, end := v.Span(from, to); s.sendWhole(v, first, end) {
			total += len(v)
		} else {
			total += v.sliceSize(first, end)
		}
	}
	run := make([]byte, 0, total)
	for _, v := range batches {
		switch first, end := v.Span(from, to); {
		case first == end:
		case s.sendWhole(v, first, end):
			run = append(run, v...)
		default:
			var err error
			if run, err = s.appendSlice(run, v, first, end, s.converts(v)); err != nil {
				return nil, err
			}
		}
	}
	return run, nil
}

// MinSharedRun is the size from which adjacent batches are worth a run of their own to save a copy.
const MinSharedRun = 64 << 10

// Runs is Run in consecutive parts. It passes each part and its offsets to yield. Adjacent whole
// batches of at least MinSharedRun are a part that aliases the input, and the rest is copied.
func (s *Slicer) Runs(batches []View, from, to model.Offset, yield func(from, to model.Offset, run []byte)) error {
	done := 0
	flush := func(n int) error {
		if n == done {
			return nil
		}
		end := min(to, batches[n-1].Next())
		run, err := s.Run(batches[done:n], from, end)
		if err == nil {
			yield(from, end, run)
		}
		from, done = end, n
		return err
	}
	for i := 0; i < len(batches); {
		n, size := s.adjacent(batches[i:], from, to)
		if size >= MinSharedRun {
			if err := errors.Join(flush(i), flush(i+n)); err != nil {
				return err
			}
		}
		i += max(n, 1)
	}
	return flush(len(batches))
}

// adjacent counts the leading batches that can be sent whole and follow each other in memory.
func (s *Slicer) adjacent(batches []View, from, to model.Offset) (n, size int) {
	rest := batches[0][:cap(batches[0])]
	for _, v := range batches {
		first, end := v.Span(from, to)
		if !s.sendWhole(v, first, end) || size+len(v) > len(rest) || &rest[size] != &v[0] {
			break
		}
		n, size = n+1, size+len(v)
	}
	return n, size
}

// Messages decodes the batch's messages with offsets in [from, to). They do not keep
// the rest of a decompressed body in memory.
func (s *Slicer) Messages(v View, from, to model.Offset) ([]Message, error) {
	first, end := v.Span(from, to)
	switch end - first {
	case 0:
		return nil, nil
	case int(v.Count()):
		return v.Messages(s.Unpack)
	}
	slice, err := s.appendSlice(make([]byte, 0, v.sliceSize(first, end)), v, first, end, false)
	if err != nil {
		return nil, err
	}
	return View(slice).Messages(nil)
}

// appendSlice appends a batch of messages [first, end), which is uncompressed unless pack is set. Each message
// keeps its offset, append time and producer sequence.
func (s *Slicer) appendSlice(dst []byte, v View, first, end int, pack bool) ([]byte, error) {
	if s.batch == nil || &s.batch[0] != &v[0] {
		s.batch, s.body, s.index, s.pos = nil, nil, 0, 0
		decompress := v.rawBody
		if v.isVerified() { // a reader of one message must not pay for the whole table
			decompress = v.unpackBody
		}
		body, err := decompress(s.Unpack)
		if err != nil {
			return nil, err
		}
		s.batch, s.body = v, body
	}
	from := s.seek(first)
	to := s.seek(end)
	if to > len(s.body) {
		return nil, errTableExceedsBody
	}
	body := s.body[from:to]

	start := len(dst)
	dst = append(dst, v[:HeaderSize]...)
	dst = append(dst, v[HeaderSize+TableEntry*first:HeaderSize+TableEntry*end]...)
	compression := None
	if pack && s.PackS2 != nil {
		if packed := s.PackS2(dst, body); len(packed)-len(dst) < len(body) {
			dst, compression = packed, S2
		}
	}
	if compression == None {
		dst = append(dst, body...)
	}
	out := View(dst[start:])
	le.PutUint32(out[36:], uint32(len(out)))
	le.PutUint16(out[42:], uint16(compression))
	le.PutUint32(out[44:], uint32(end-first))
	if v.Producer() != 0 {
		le.PutUint64(out[64:], uint64(v.Sequence())+uint64(first))
	}
	le.PutUint32(out[76:], uint32(len(body)))
	le.PutUint32(out[32:], crc32.Checksum(out[36:], castagnoli))
	out.StampWith(v.Base()+model.Offset(first), v.AppendTime(), v.StampFlags())
	return dst, nil
}

// seek returns the position of a message in the body.
func (s *Slicer) seek(index int) int {
	if index < s.index {
		s.index, s.pos = 0, 0
	}
	s.pos += s.batch.rawBytes(s.index, index)
	s.index = index
	return s.pos
}
