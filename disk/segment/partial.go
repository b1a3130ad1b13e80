package segment

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
)

// A partial part has lost the positions of its batches from some offset on: its file is missing, short or
// foreign, or a damaged batch has no index entry behind it. It keeps its offsets in the store, and is
// filled from the front. It has the name of a rolled file or is frozen, so nothing is appended to it.

// truncateTo makes a part partial, with the batches of x.
func (p *part) truncateTo(x extent, cause string) {
	p.partial, p.cause = true, cause
	p.frozen = !p.rolled
	p.loaded, p.reseal = true, false
	p.setExtent(x)
}

func (p *part) setExtent(x extent) {
	p.filled, p.bytes = x.end, x.bytes
	p.index, p.maxTime = x.index, x.index.maxTime
}

// missingPart is a part without a file.
func missingPart(base, end model.Offset, first origin) *part {
	p := &part{base: base, end: end, rolled: true, first: first}
	p.truncateTo(emptyExtent(base), causeMissing)
	return p
}

// reopen replaces a part with one that has opened the file by its name, and that is partial if it must be.
// Reads that are under way keep the old part. The caller holds the new one.
func (s *Store) reopen(old *part) (*part, error) {
	if old.dirty {
		if err := s.sync(old, s.path(old)); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &part{
		base: old.base, end: old.end, bytes: old.bytes, maxTime: old.maxTime, first: old.first,
		rolled: old.rolled, loaded: old.loaded, index: old.index, reseal: old.reseal,
		named: old.named, full: old.full, entered: old.entered, frozen: old.frozen,
		partial: old.partial, filled: old.filled, cause: old.cause,
	}
	if err := s.attach(p); err != nil {
		return nil, errors.Join(err, s.release(p))
	}
	s.replace(old, p)
	s.hold(p)
	return p, nil
}

// attach opens a part's file, and makes the part partial if the file cannot be repaired in place. Under mu.
func (s *Store) attach(p *part) error {
	name, empty := s.path(p), emptyExtent(p.base)
	file, err := s.fs.Open(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		p.rolled = true // no batch that the journal names is behind its end any more
		p.truncateTo(empty, causeMissing)
		return nil
	case isDamage(err):
		p.truncateTo(empty, causeOf(err))
		return nil
	case err != nil:
		return fmt.Errorf("open segment file: %w", err)
	}
	p.file = file
	size, err := file.Size()
	if err != nil {
		return fmt.Errorf("read segment file %s: %w", name, err)
	}
	switch {
	case p.first.isForeign(file):
		p.truncateTo(empty, causeForeign)
	case size < p.bytes:
		p.truncateTo(empty, "the file is truncated")
	case !p.loaded:
		if err := s.load(p, name); err != nil {
			return err
		}
		if !p.loaded {
			p.truncateTo(empty, "the index and a batch are corrupt")
		}
	}
	return nil
}

// replace puts parts in the place of another one. Under mu.
func (s *Store) replace(old *part, with ...*part) {
	i := slices.Index(s.parts, old)
	s.parts = slices.Replace(s.parts, i, i+1, with...)
	if slices.Contains(with, old) {
		return
	}
	s.recent = slices.DeleteFunc(s.recent, func(p *part) bool { return p == old })
	_ = s.release(old) // it was synced
}

// splitExpired returns the part that begins at the log start, if a partial part lacks batches
// before it. No replica has those any more, so the rest needs a file of its own, which the caller holds.
func (s *Store) splitExpired(p *part) *part {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !p.partial || s.logStart <= p.filled || s.logStart >= p.end {
		return p
	}
	rest := missingPart(s.logStart, p.end, origin{})
	rest.cause = p.cause
	p.end = s.logStart
	s.replace(p, p, rest)
	s.hold(rest)
	return rest
}

// fill writes the batches that a partial part lacks next.
func (s *Store) fill(p *part, batches []batch.View) error {
	var run []byte
	for _, v := range batches {
		if v.Base() >= p.filled && v.Next() <= p.end {
			run = append(run, v...)
		}
	}
	if len(run) == 0 || batch.View(run).Base() != p.filled {
		return nil // the caller learns of the gap
	}
	name := s.path(p)
	if p.filled == p.base {
		if err := s.resetFile(p, run); err != nil {
			return fmt.Errorf("repair segment file %s: %w", name, err)
		}
	}
	if err := overwrite(p.file, run, p.bytes); err != nil {
		return fmt.Errorf("repair segment file %s: %w", name, err)
	}
	if err := s.sync(p, name); err != nil {
		return err
	}
	return s.extend(p)
}

// resetFile prepares a part's file for its first batch.
func (s *Store) resetFile(p *part, first batch.View) error {
	name := s.path(p)
	if p.file == nil {
		return s.createFile(p, name)
	}
	stamp := readStamp(p.file)
	if stamp == nil || bytes.Equal(stamp, first[:batch.StampSize]) {
		return nil // later batches may be intact, and may be the only copies
	}
	// The other segment's batches must be gone for good before the file begins like ours.
	if err := p.file.Truncate(0); err != nil {
		return err
	}
	return s.sync(p, name)
}

// createFile gives a part a new file, in place of any that cannot be opened.
func (s *Store) createFile(p *part, name string) error {
	if err := s.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	file, err := s.createNamed(name)
	if err == nil {
		p.file = file
	}
	return err
}

// reclaim joins a partial part with the missing parts after it whose batches are in its file. Recovery splits
// a gap at nextBase, but a file that is put back or becomes readable can span several of those parts.
func (s *Store) reclaim(p *part) {
	if p.file == nil || p.first.isForeign(p.file) {
		return
	}
	size, err := p.file.Size()
	if err != nil {
		return // the repair goes on with a copy
	}
	foot, err := readFooter(p.file, p.base, size)
	hasFooter := err == nil
	r := &reader{file: p.file, name: s.path(p), limit: size, ahead: scanAhead}
	x := extent{end: p.filled, bytes: p.bytes, index: newIndex()}
	for next := s.missingAfter(p); next != nil; next = s.missingAfter(p) {
		isInFile := foot.end > next.base
		if !hasFooter {
			x, err = scanFrom(r, x, next.base, s.spacing)
			// An active file can end with a batch that was never committed. That one has another append time.
			isInFile = err == nil && next.first.matches(r, x.bytes)
		}
		if !isInFile {
			return
		}
		s.mu.Lock()
		p.end = next.end
		s.replace(next)
		s.mu.Unlock()
	}
}

// missingAfter returns the next part if it has no file, or nil.
func (s *Store) missingAfter(p *part) *part {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := partAt(s.parts, p.end)
	if next == nil || next.file != nil {
		return nil
	}
	if isMissing := next.partial && next.filled == next.base && next.cause == causeMissing; !isMissing {
		return nil
	}
	return next
}

// mayExtend reports whether the file of a partial part can have more of its batches.
func (p *part) mayExtend() bool {
	if p.file == nil || p.first.isForeign(p.file) {
		return false
	}
	size, err := p.file.Size()
	if err != nil {
		return false
	}
	// A file with more offsets is foreign, or was put back by an operator. Completing it would truncate it.
	foot, err := readFooter(p.file, p.base, size)
	return err != nil || foot.end <= p.end
}

// extend adds the intact batches that follow in a partial part's file, and completes the part if that is all.
func (s *Store) extend(p *part) error {
	name := s.path(p)
	size, err := p.file.Size()
	if err != nil {
		return fmt.Errorf("read segment file %s: %w", name, err)
	}
	r := &reader{file: p.file, name: name, limit: size, ahead: scanAhead}
	x, err := scanFrom(r, extent{end: p.filled, bytes: p.bytes, index: p.index}, p.end, s.spacing)
	if _, damaged := errors.AsType[*Damaged](err); err != nil && !damaged {
		return err
	}
	s.mu.Lock()
	p.setExtent(x)
	p.partial = p.filled < p.end
	p.reseal = !p.partial && p.rolled
	if p.reseal {
		s.rebuilt++
	}
	s.mu.Unlock()
	if p.partial {
		return nil
	}
	// Without space the footer waits for a later sync. The batches are there without it.
	if err := s.Sync(); !errors.Is(err, disk.ErrNoSpace) {
		return err
	}
	return nil
}

// addMissing adds parts without files for the offsets [from, to).
func (o *opening) addMissing(from, to model.Offset) {
	for from < to {
		end := o.nextBase(from, to)
		o.parts = append(o.parts, missingPart(from, end, o.firstTimes.origin(from)))
		from = end
	}
}

// nextBase returns where the segment after an offset begins, or limit. Gaps are split there, so that
// a repair makes files of the usual size.
func (o *opening) nextBase(after, limit model.Offset) model.Offset {
	if i, _ := slices.BinarySearch(o.bases, after+1); i < len(o.bases) {
		return min(o.bases[i], limit)
	}
	return limit
}

// checkLastPage returns x unless the batches end in a bad sector, which a scan steps over if the header of its batch
// is intact. An append would have to write a part of that page, and would fail after every restart. It therefore
// returns the batches before the page and the damage, so that the part becomes partial and appends get a new file.
func (o *opening) checkLastPage(r *reader, x extent, base, stop model.Offset) (extent, error) {
	if x.bytes == 0 {
		return x, nil
	}
	_, readErr := r.file.ReadAt(make([]byte, 1), x.bytes-1)
	if !errors.Is(readErr, disk.ErrUnreadable) {
		return x, nil
	}
	page := (x.bytes - 1) / disk.PageSize * disk.PageSize
	x, err := scan(&reader{file: r.file, name: r.name, limit: page, ahead: scanAhead}, base, stop, o.spacing)
	if damage, ok := errors.AsType[*Damaged](err); ok {
		damage.Cause = readErr.Error()
	}
	return x, err
}

// keepPartial keeps the batches x of a damaged file, which has to hold more of the offsets below stop.
// It returns any other failure, and all of them if the store must be whole.
func (o *opening) keepPartial(f *found, x extent, stop model.Offset, failure error) error {
	damage, ok := errors.AsType[*Damaged](failure)
	if !ok || !o.tolerant {
		return failure
	}
	p := f.part
	p.end = o.nextBase(x.end, stop)
	p.rolled = f.rolled && p.named == 0
	p.truncateTo(x, damage.Cause)
	if p.frozen {
		f.do = freeze
		return nil
	}
	if p.file == nil {
		return nil
	}
	file := p.file
	p.file = nil
	return file.Close()
}
