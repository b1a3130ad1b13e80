package segment

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
)

// maxRead bounds one read's memory, but for a single batch that is larger.
const maxRead = 16 << 20

// view is a part as one reader sees it; appends meanwhile do not change it.
type view struct {
	*part
	name   string
	file   disk.File
	end    model.Offset // of the batches that the file has
	bytes  int64
	index  index
	sealed bool // the file must have its index and footer
}

// Read returns a run of whole, checked batches, laid end to end, beginning with
// the one that contains offset: about maxBytes, but at least one batch, all of
// one segment. At or behind End the run is empty. Below Start: errBelowStart. A
// batch that is not intact: *Damaged, unless intact ones can be returned first.
func (s *Store) Read(offset model.Offset, maxBytes int) (run []byte, err error) {
	v, err := s.takeOffset(offset)
	if v == nil {
		return nil, err
	}
	defer s.give(v)
	return s.runFrom(v, offset, maxBytes)
}

// partAt returns the part that holds an offset, or nil.
func partAt(parts []*part, offset model.Offset) *part {
	i, found := slices.BinarySearchFunc(parts, offset, func(p *part, o model.Offset) int {
		switch {
		case p.end <= o:
			return -1
		case p.base > o:
			return 1
		}
		return 0
	})
	if !found {
		return nil
	}
	return parts[i]
}

// takeOffset takes the part whose file has an offset. At or behind End it returns nothing.
func (s *Store) takeOffset(offset model.Offset) (*view, error) {
	var gap *Damaged
	v, err := s.take(func(parts []*part) *part {
		p := partAt(parts, offset)
		if p != nil && p.partial && offset >= p.filled {
			gap = s.gap(p)
			return nil
		}
		return p
	})
	if gap != nil {
		return nil, gap
	}
	if v != nil || err != nil {
		return v, err
	}
	if start := s.Start(); offset < start {
		return nil, fmt.Errorf("read %s at offset %d: %w, %d", s.dir, offset, errBelowStart, start)
	}
	return nil, nil
}

func (s *Store) runFrom(v *view, offset model.Offset, maxBytes int) ([]byte, error) {
	return s.run(v, v.index.byOffset(offset), offset, maxBytes, func(b batch.View) bool { return b.Next() > offset })
}

// ReadAt returns the first batch whose append time is at least t, checked, or
// nothing if there is none.
func (s *Store) ReadAt(t model.Wall) ([]byte, error) {
	run, err := s.readStoredAt(t)
	found := s.End()
	if damage, ok := errors.AsType[*Damaged](err); ok {
		found = damage.Offset // the caller searches from there, so an earlier gap must come first
	} else if err != nil {
		return nil, err
	} else if len(run) > 0 {
		found = batch.View(run).Base()
	}
	if gap := s.gapBefore(found); gap != nil {
		return nil, gap
	}
	return run, err
}

// readStoredAt is ReadAt among the batches that the files have.
func (s *Store) readStoredAt(t model.Wall) ([]byte, error) {
	v, err := s.take(func(parts []*part) *part {
		for _, p := range parts {
			if p.bytes > 0 && p.maxTime >= t {
				return p
			}
		}
		return nil
	})
	if v == nil {
		return nil, err
	}
	defer s.give(v)
	return s.run(v, v.index.byTime(t), v.end, 1, func(b batch.View) bool { return b.AppendTime() >= t })
}

// run walks from an index entry to the first batch that matches, and returns it
// with those that follow it within maxBytes. That batch begins at or below last.
func (s *Store) run(v *view, from entry, last model.Offset, maxBytes int, match func(batch.View) bool) ([]byte, error) {
	if v.first.isForeign(v.file) {
		return nil, &Damaged{File: v.name, Cause: causeForeign, Offset: v.base, End: v.end}
	}
	maxBytes = min(max(maxBytes, 1), maxRead)
	r := &reader{file: v.file, name: v.name, limit: v.bytes, ahead: maxBytes + int(s.spacing)}
	position, base := from.position, model.Offset(from.key)
	var end int64
	for {
		b, err := r.next(position, base)
		if err != nil {
			if position, base, err = s.skipDamaged(v, r, position, base, last, match, err); err != nil {
				return nil, err
			}
			continue
		}
		if end, base = position+int64(len(b)), b.Next(); match(b) {
			break
		}
		position = end
		if base >= v.end {
			return nil, &Damaged{File: v.name, Position: position, Cause: "no batch at the indexed position",
				Offset: model.Offset(from.key), End: v.end}
		}
	}
	first := position
	for base < v.end {
		size, err := r.peek(end)
		if err != nil || end+int64(size)-first > int64(maxBytes) {
			break // the first one is intact: what is wrong behind it the next read tells
		}
		// One window must hold the whole run.
		if _, err := r.window(first, int(end-first)+size); err != nil {
			break
		}
		b, err := r.next(end, base)
		if err != nil {
			break
		}
		end, base = end+int64(len(b)), b.Next()
	}
	return r.window(first, int(end-first))
}

// peek is the size of the batch at position, as its header says.
func (r *reader) peek(position int64) (int, error) {
	if r.limit-position < batch.HeaderSize {
		return 0, errors.New("no batch at this position")
	}
	head, err := r.window(position, batch.HeaderSize)
	if err != nil {
		return 0, err
	}
	size, err := batch.SizeOf(head)
	if err == nil && int64(size) > r.limit-position {
		err = errors.New("a batch ends outside its segment")
	}
	return size, err
}

// take finds a part for reading and keeps its file open until give. nil: none.
func (s *Store) take(find func([]*part) *part) (*view, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := find(s.parts)
	if p == nil {
		return nil, nil
	}
	name := s.path(p)
	if p.file == nil {
		f, err := s.fs.Open(name)
		if err != nil {
			return nil, s.openFailure(p, err)
		}
		p.file = f
	}
	if !p.loaded {
		if err := s.load(p, name); err != nil {
			return nil, err
		}
	}
	s.hold(p)
	v := &view{part: p, name: name, file: p.file, end: p.end, bytes: p.bytes, index: p.index, sealed: p.rolled}
	if p.partial {
		v.end, v.sealed = p.filled, false
	}
	return v, nil
}

// give ends a read.
func (s *Store) give(v *view) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unuse(v.part)
}

// touch marks a rolled part as used last and closes those not used for long.
// Under mu.
func (s *Store) touch(p *part) {
	if i := slices.Index(s.recent, p); i >= 0 {
		s.recent = slices.Delete(s.recent, i, i+1)
	}
	s.recent = append(s.recent, p)
	for i := 0; len(s.recent) > openFiles && i < len(s.recent)-1; {
		old := s.recent[i]
		if old.users > 0 {
			i++
			continue
		}
		if old.file != nil {
			_ = old.file.Close() // opened for reading
			old.file = nil
		}
		if !old.partial { // its index is nowhere else
			old.loaded, old.index = false, index{}
		}
		s.recent = slices.Delete(s.recent, i, i+1)
	}
}

// load reads a rolled part's index, or rebuilds it from the batches. If one of
// these is broken, too, what is before it is all there is to an index for now: so
// much a reader gets, and Repair its place; the part does not count as loaded.
// Under mu: a file's index is small, and rebuilding is rare.
func (s *Store) load(p *part, name string) error {
	size, err := p.file.Size()
	if err != nil {
		return fmt.Errorf("read segment file %s: %w", name, err)
	}
	tail := size - p.bytes - footerSize
	if entries := indexEntries(tail); tail > 0 && entries > 0 {
		buf := make([]byte, tail)
		n, err := p.file.ReadAt(buf, p.bytes)
		if n < len(buf) && !errors.Is(err, disk.ErrUnreadable) {
			return fmt.Errorf("read the index of segment file %s: %w", name, err)
		}
		x, err := parseIndex(buf[:n], entries, p.bytes, p.maxTime)
		if err == nil && x.offsets[0].key == uint64(p.base) { // else it is another segment's
			p.index, p.loaded = x, true
			return nil
		}
	}
	r := &reader{file: p.file, name: name, limit: p.bytes, ahead: scanAhead}
	x, err := scan(r, p.base, p.end, s.spacing)
	var damaged *Damaged
	switch {
	case errors.As(err, &damaged):
		if p.index = x.index; len(p.index.offsets) == 0 {
			p.index.begin(p.base)
		}
		return nil
	case err != nil:
		return err
	}
	p.index, p.loaded, p.reseal = x.index, true, true
	s.rebuilt++
	return nil
}

// indexEntries is the inverse of indexSize; 0: no count has that size.
func indexEntries(size int64) int {
	half := size / 2
	blocks := (half + blockHead + blockEntries*entrySize - 1) / (blockHead + blockEntries*entrySize)
	entries := (half - blocks*blockHead) / entrySize
	if entries <= 0 || indexSize(entries) != size {
		return 0
	}
	return int(entries)
}
