package segment

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
)

// This file detects damage that the checksums of a batch do not show, and finds its extent.

const (
	causeMissing = "the file is missing"
	causeForeign = "the file holds another partition's messages"
	causeDenied  = "permission denied"
)

// causeOf describes a failure to open a file, for which isDamage is true.
func causeOf(err error) string {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return causeMissing
	case errors.Is(err, fs.ErrPermission):
		return causeDenied
	}
	return err.Error()
}

// Denied reports whether the process may not open the file, whose content can well be intact.
func (d *Damaged) Denied() bool { return d.Cause == causeDenied }

// FirstTimes maps offsets at which segments begin to the append times of their first batches.
// A batch does not name its partition, so only the time shows that a file belongs to another one.
type FirstTimes map[model.Offset]model.Wall

// isDamage reports whether a failure to open or read a file means that its content is unavailable.
// Other failures, such as a lack of descriptors, say nothing about the file.
func isDamage(err error) bool {
	return errors.Is(err, disk.ErrUnreadable) || errors.Is(err, io.EOF) ||
		errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
}

// openFailure converts an error of opening a part's file. Under mu.
func (s *Store) openFailure(p *part, err error) error {
	if !isDamage(err) {
		return fmt.Errorf("open segment file for reading: %w", err)
	}
	return &Damaged{File: s.path(p), Cause: causeOf(err), Offset: p.base, End: p.end}
}

// readStamp returns the stamp of a file's first batch, or nil if it is not intact.
func readStamp(file disk.File) batch.View {
	stamp := make([]byte, batch.StampSize)
	n, _ := file.ReadAt(stamp, 0) // the read of the batch reports a failure
	if _, intact := batch.StampOf(stamp[:n]); !intact {
		return nil
	}
	return stamp
}

// origin identifies the first batch of a file.
type origin struct {
	known bool
	base  model.Offset
	time  model.Wall
}

func (f FirstTimes) origin(base model.Offset) origin {
	at, known := f[base]
	return origin{known: known, base: base, time: at}
}

// isForeign reports whether a file begins at the right offset, but with another partition's batch.
func (o origin) isForeign(file disk.File) bool {
	if !o.known {
		return false
	}
	stamp := readStamp(file)
	return stamp != nil && stamp.Base() == o.base && stamp.AppendTime() != o.time
}

// matches reports whether the batch at a position is known to be this one.
func (o origin) matches(r *reader, position int64) bool {
	v, err := r.next(position, o.base)
	return o.known && err == nil && v.AppendTime() == o.time
}

// VerifyOrigin returns the files of a closed store that belong to another partition.
func VerifyOrigin(fsys disk.FS, dir string, firstTimes FirstTimes) (found []*Damaged) {
	for _, base := range slices.Sorted(maps.Keys(firstTimes)) {
		for _, rolled := range []bool{true, false} {
			name := path.Join(dir, (&part{base: base, rolled: rolled}).name())
			file, err := fsys.Open(name)
			if err != nil {
				continue // Verify reports the files that are needed
			}
			if firstTimes.origin(base).isForeign(file) {
				found = append(found, &Damaged{File: name, Cause: causeForeign, Offset: base})
			}
			_ = file.Close() // it was only read
		}
	}
	return found
}

// gap describes the batches that a partial part lacks. Under mu.
func (s *Store) gap(p *part) *Damaged {
	return &Damaged{File: s.path(p), Position: p.bytes, Cause: p.cause, Offset: p.filled, End: p.end}
}

// Gaps returns the ranges that are known to be missing from their files, in order.
func (s *Store) Gaps() (gaps []*Damaged) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.parts {
		if p.partial {
			gaps = append(gaps, s.gap(p))
		}
	}
	return gaps
}

// gapBefore returns the gap that can hold the first batch of time t or later, given that no batch
// in a file below the offset is that late. Append times do not decrease within a partition.
func (s *Store) gapBefore(offset model.Offset) *Damaged {
	s.mu.Lock()
	defer s.mu.Unlock()
	var first *Damaged
	for _, p := range s.parts {
		if p.base < offset && p.bytes > 0 {
			first = nil // these batches are too early, and so is all before them
		}
		if first == nil && p.partial && p.end <= offset && p.end > s.logStart {
			first = s.gap(p)
		}
	}
	return first
}

// skipDamaged returns the position and offset after the unreadable batch at position, unless the
// caller wants that batch. Then, or if nothing shows where the batch ends, it returns the failure.
func (s *Store) skipDamaged(v *view, r *reader, position int64, base, last model.Offset, wanted func(batch.View) bool,
	failure error) (int64, model.Offset, error) {
	if next, start, ok := s.skipExpired(v, position, base, last); ok {
		return next, start, nil
	}
	damage, ok := errors.AsType[*Damaged](failure)
	if !ok {
		return 0, 0, failure
	}
	head, size, outlined := r.outline(position, base, v.end)
	if !outlined {
		damage.End = v.nextIndexed(position)
		return 0, 0, damage
	}
	if wanted(head) {
		damage.End = head.Next()
		return 0, 0, damage
	}
	return position + size, head.Next(), nil
}

// nextIndexed returns the first offset after a position at which a read can begin.
func (v *view) nextIndexed(position int64) model.Offset {
	size, _ := v.file.Size() // without it, the rest of the file counts as damaged
	for _, e := range v.index.offsets {
		if e.position > position && e.position < size {
			return model.Offset(e.key)
		}
	}
	return v.end
}

// Scrub is like Read, but opens the file by its name, because an open file stays readable after
// it was deleted or replaced. With the last batch of a file it also checks the index and footer.
func (s *Store) Scrub(offset model.Offset, maxBytes int) (run []byte, err error) {
	v, err := s.takeOffset(offset)
	if v == nil {
		return nil, err
	}
	defer s.give(v)
	file, err := s.openByName(v.part)
	if err != nil {
		return nil, err
	}
	if file != nil {
		defer func() { _ = file.Close() }()
		v.file = file
	}
	if run, err = s.runFrom(v, offset, maxBytes); err != nil {
		return nil, err
	}
	if v.sealed && endOf(run) == v.end && !v.hasTail() {
		s.rebuildTail(v.part)
	}
	return run, nil
}

// openByName opens a part's file again. It returns nil while the writer changes the name.
func (s *Store) openByName(p *part) (disk.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.renaming || p.gone {
		return nil, nil
	}
	file, err := s.fs.Open(s.path(p))
	if err != nil {
		return nil, s.openFailure(p, err)
	}
	return file, nil
}

// endOf returns the offset after a run of checked batches.
func endOf(run []byte) (end model.Offset) {
	for len(run) > 0 {
		v, err := batch.ParseHeader(run)
		if err != nil {
			break
		}
		run, end = run[len(v):], v.Next()
	}
	return end
}

// hasTail reports whether the file ends with an intact index and footer.
func (v *view) hasTail() bool {
	size, err := v.file.Size()
	if err != nil {
		return false
	}
	var w verifier
	bytes, _, err := w.tail(v.file, &found{base: v.base}, v.name, size)
	return err == nil && len(w.found) == 0 && bytes == v.bytes
}

// rebuildTail has the next sync write a part's index and footer again.
func (s *Store) rebuildTail(p *part) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.loaded && !p.reseal {
		p.reseal = true
		s.rebuilt++
	}
}
