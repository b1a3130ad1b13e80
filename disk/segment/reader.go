package segment

import (
	"errors"
	"fmt"
	"io"

	"github.com/bytedance/gopkg/lang/dirtmake"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk"
)

// Damaged says that stored bytes are not what was written, or are not there.
type Damaged struct {
	File     string // path in the data folder
	Position int64  // byte in File
	Cause    string
	// Offset is the first of the batch that has to be at Position. Only where a
	// batch is expected and is not intact; Repair takes such a one.
	Offset model.Offset
	// End is the first offset after Offset that may be readable. Only an open store sets it.
	End model.Offset
}

func (d *Damaged) Error() string {
	return fmt.Sprintf("segment file %s is corrupt at byte %d: %s", d.File, d.Position, d.Cause)
}

// reader reads batches of one file through a window, and checks each.
type reader struct {
	file  disk.File
	name  string
	limit int64 // batches end here
	ahead int   // size of the window, at least
	buf   []byte
	at    int64 // file position of buf[0]
}

// fillBytes of a window are read at a time, so that they are still in the CPU's cache when they are checked.
const fillBytes = 256 << 10

// window makes buf hold [position, position+n) and returns that part.
func (r *reader) window(position int64, n int) ([]byte, error) {
	end := position + int64(n)
	if position < r.at || position > r.at+int64(len(r.buf)) || end > r.at+int64(cap(r.buf)) {
		if size := min(int64(max(n, r.ahead)), r.limit-position); int64(cap(r.buf)) < size {
			r.buf = dirtmake.Bytes(0, int(size)) // not cleared, and only what was read is within its length
		}
		r.at, r.buf = position, r.buf[:0]
	}
	if filled := r.at + int64(len(r.buf)); filled < end {
		size := min(max(end, filled+fillBytes), r.limit, r.at+int64(cap(r.buf))) - r.at
		got, err := r.file.ReadAt(r.buf[len(r.buf):size], filled)
		if r.buf = r.buf[:len(r.buf)+got]; filled+int64(got) < end {
			if errors.Is(err, io.EOF) {
				return nil, fmt.Errorf("the file is truncated: %w", err)
			}
			return nil, fmt.Errorf("read segment file %s at byte %d: %w", r.name, position, err)
		}
	}
	from := position - r.at
	return r.buf[from : from+int64(n)], nil
}

// next reads and checks the batch at position, whose base must be the given
// one. What it returns is valid until the window moves. What the disk cannot read is
// damage like any other.
func (r *reader) next(position int64, base model.Offset) (batch.View, error) {
	damaged := func(err error) (batch.View, error) {
		return nil, &Damaged{File: r.name, Position: position, Cause: err.Error(), Offset: base}
	}
	if r.limit-position < batch.HeaderSize {
		return damaged(fmt.Errorf("expected a batch, but only %d bytes remain", r.limit-position))
	}
	head, err := r.window(position, batch.HeaderSize)
	if isDamage(err) {
		return damaged(err)
	}
	if err != nil {
		return nil, err
	}
	size, err := batch.SizeOf(head)
	if err != nil {
		return damaged(err)
	}
	if int64(size) > r.limit-position {
		return damaged(fmt.Errorf("a batch declares %d bytes, but only %d remain", size, r.limit-position))
	}
	buf, err := r.window(position, size)
	if isDamage(err) {
		return damaged(err)
	}
	if err != nil {
		return nil, err
	}
	v, err := batch.Parse(buf)
	if errors.Is(err, wire.ErrNewer) {
		return nil, fmt.Errorf("segment file %s at byte %d: %w", r.name, position, err)
	}
	if err != nil {
		return damaged(err)
	}
	if v.Base() != base {
		return damaged(fmt.Errorf("a batch begins with offset %d, not %d", v.Base(), base))
	}
	return v, nil
}

// outline is the head of a batch that is not intact, if what stands around it says where
// it ends: its stamp is the one that has to be here, and as many bytes and messages
// further as it says comes the next one's, or the end of all that is looked for. Such a
// batch can be read over, and be repaired in its place.
func (r *reader) outline(position int64, base, stop model.Offset) (head batch.View, size int64, ok bool) {
	if r.limit-position < batch.HeaderSize {
		return nil, 0, false
	}
	b, err := r.window(position, batch.HeaderSize)
	if err != nil {
		return nil, 0, false
	}
	head = batch.View(b).Clone() // the window moves
	n, _, err := batch.HeadOf(head)
	stamped, intact := batch.StampOf(head)
	end := position + int64(n)
	if err != nil || !intact || stamped != base || head.Next() > stop || end > r.limit {
		return nil, 0, false
	}
	if end == r.limit {
		return head, int64(n), head.Next() == stop
	}
	if r.limit-end < batch.StampSize {
		return nil, 0, false
	}
	if b, err = r.window(end, batch.StampSize); err != nil {
		return nil, 0, false
	}
	next, ok := batch.StampOf(b)
	return head, int64(n), ok && next == head.Next()
}

// extent is what a scan found a file to hold: batches of [base, end).
type extent struct {
	end   model.Offset
	bytes int64
	index index
}

// scan reads batches from a file's beginning up to offset stop, which must be a
// batch's end, or until something is not an intact batch and nothing says where the
// next one begins. The error says why it stopped short; what was read until then is
// returned with it.
func scan(r *reader, base, stop model.Offset, spacing int64) (extent, error) {
	return scanFrom(r, emptyExtent(base), stop, spacing)
}

func emptyExtent(base model.Offset) extent { return extent{end: base, index: newIndex()} }

// scanFrom continues a scan.
func scanFrom(r *reader, x extent, stop model.Offset, spacing int64) (extent, error) {
	for x.end < stop {
		v, err := r.next(x.bytes, x.end)
		size := int64(len(v))
		if err != nil {
			var damaged *Damaged
			head, n, ok := r.outline(x.bytes, x.end, stop)
			if !ok || !errors.As(err, &damaged) {
				return x, err
			}
			v, size = head, n
		}
		if v.Next() > stop {
			return x, &Damaged{File: r.name, Position: x.bytes, Cause: fmt.Sprintf(
				"a batch of [%d, %d) crosses the boundary at offset %d", v.Base(), v.Next(), stop)}
		}
		x.index.add(v, x.bytes, spacing)
		x.bytes += size
		x.end = v.Next()
	}
	return x, nil
}
