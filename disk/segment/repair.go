package segment

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
)

// errBusy is wrapped by a repair of a file to which large batches are being written. A later one succeeds.
var errBusy = errors.New("writes are pending; try again")

// Repair is Restore for exactly one batch.
func (s *Store) Repair(b []byte) error {
	v, err := batch.Parse(b)
	if err != nil || len(v) != len(b) {
		return fmt.Errorf("repair %s: one intact batch is needed, not %d bytes: %w", s.dir, len(b), err)
	}
	err = s.Restore(v.Base(), b)
	if gap, ok := errors.AsType[*Damaged](err); ok && gap.Offset >= v.Next() {
		return nil // reads report what else is missing
	}
	return err
}

// Restore repairs the file that holds an offset with a run of intact batches from another replica, which
// begins at that offset. All replicas store the same bytes, so a batch fits exactly or is refused. Batches
// of other files are ignored. With an empty run it only examines the file again, which may have been put back.
//
// If the file still has a gap at or before the end of the run, Restore returns that as *Damaged, and the
// next run must begin at its Offset. The writer's to call; reads may run meanwhile, and may see the damage.
func (s *Store) Restore(offset model.Offset, run []byte) error {
	if s.broken != nil {
		return s.broken
	}
	batches, err := splitIntact(run)
	if err != nil {
		return fmt.Errorf("repair %s: %w", s.dir, err)
	}
	p := partAt(s.parts, offset)
	if p == nil {
		return fmt.Errorf("repair %s: no segment holds offset %d", s.dir, offset)
	}
	defer s.free()
	if s.isGrowing(p) { // whole pages may have to be written
		s.mu.Lock()
		p.full = true // or a steady load would put the repair off until the next roll
		s.mu.Unlock()
		return fmt.Errorf("repair segment file %s: %w", s.path(p), errBusy)
	}
	if p, err = s.reopen(p); err != nil {
		return err
	}
	defer s.give(&view{part: p})
	if p.partial {
		s.reclaim(p)
	}
	if p.partial && p.mayExtend() {
		if err := s.extend(p); err != nil {
			return err
		}
	}
	if !p.partial || offset < p.filled {
		return s.overwriteBatches(p, batches)
	}
	if rest := s.splitExpired(p); rest != p {
		p = rest
		defer s.give(&view{part: p})
	}
	if err := s.fill(p, batches); err != nil || !p.partial {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gap(p)
}

// splitIntact returns the batches of a run, which must be intact and consecutive.
func splitIntact(run []byte) (batches []batch.View, _ error) {
	for len(run) > 0 {
		v, err := batch.Parse(run)
		if err != nil {
			return nil, err
		}
		if n := len(batches); n > 0 && batches[n-1].Next() != v.Base() {
			return nil, fmt.Errorf("a batch at offset %d follows one that ends at %d", v.Base(), batches[n-1].Next())
		}
		batches, run = append(batches, v), run[len(v):]
	}
	return batches, nil
}

// hold keeps a part's file, if it has one, open until give. Under mu.
func (s *Store) hold(p *part) {
	p.users++
	if p.rolled {
		s.touch(p)
	}
}

// overwriteBatches writes consecutive batches over their damaged copies.
func (s *Store) overwriteBatches(p *part, batches []batch.View) error {
	if len(batches) == 0 {
		return nil
	}
	v, err := s.take(func([]*part) *part { return p })
	if err != nil {
		return err
	}
	defer s.give(v)
	position, err := s.place(v, batches[0].Base())
	if damage, ok := errors.AsType[*Damaged](err); ok {
		position, err = s.placeAfterExpired(v, batches, damage)
	}
	if err != nil {
		return err
	}
	r := &reader{file: v.file, name: v.name, limit: v.bytes, ahead: int(s.spacing)}
	for _, b := range batches {
		if b.Base() >= v.end {
			break
		}
		stored, unreadable := r.next(position, b.Base())
		end := position + int64(len(b))
		inBounds := end <= v.bytes && (end == v.bytes) == (b.Next() == v.end)
		if !inBounds || (unreadable == nil && !bytes.Equal(stored, b)) {
			return fmt.Errorf("repair segment file %s: a batch of [%d, %d) with %d bytes does not fit at byte %d of %d",
				v.name, b.Base(), b.Next(), len(b), position, v.bytes)
		}
		if unreadable != nil {
			if err := overwrite(v.file, b, position); err != nil {
				return fmt.Errorf("repair segment file %s: %w", v.name, err)
			}
			r.buf = r.buf[:0] // overwrite may have cleared pages of later batches
		}
		position = end
	}
	return s.sync(p, v.name)
}

// overwrite writes where the disk may be unable to read what is there. Only a whole page
// can be written then, so those get zeros first. What other batches had in them was lost
// before, and is found and repaired in its turn.
func overwrite(file disk.File, b []byte, position int64) error {
	_, err := file.WriteAt(b, position)
	if !errors.Is(err, disk.ErrUnreadable) {
		return err
	}
	if err := clearBadPages(file, position, position+int64(len(b))); err != nil {
		return err
	}
	_, err = file.WriteAt(b, position)
	return err
}

// clearBadPages writes zeros over the unreadable pages that have one of the bytes [from, to).
func clearBadPages(file disk.File, from, to int64) error {
	size, err := file.Size()
	if err != nil {
		return err
	}
	page := make([]byte, disk.PageSize)
	for at := from / disk.PageSize * disk.PageSize; at < to; at += disk.PageSize {
		if _, err := file.ReadAt(page, at); !errors.Is(err, disk.ErrUnreadable) {
			continue
		}
		clear(page)
		if _, err := file.WriteAt(page, at); err != nil {
			return err
		}
	}
	return file.Truncate(size) // the last page may have gone beyond it
}

// place is the byte at which the batch with the given base has to be. Those
// before it, from the last indexed one on, must be intact or show where they end.
func (s *Store) place(p *view, base model.Offset) (int64, error) {
	from := p.index.byOffset(base)
	position, at := from.position, model.Offset(from.key)
	r := &reader{file: p.file, name: p.name, limit: p.bytes, ahead: int(s.spacing)}
	for at < base {
		v, err := r.next(position, at)
		if err != nil {
			reaches := func(head batch.View) bool { return head.Next() > base }
			if position, at, err = s.skipDamaged(p, r, position, at, base, reaches, err); err != nil {
				return 0, err
			}
			continue
		}
		position, at = position+int64(len(v)), v.Next()
	}
	if at != base {
		return 0, fmt.Errorf("repair segment file %s: no batch begins with offset %d", p.name, base)
	}
	return position, nil
}

// placeAfterExpired is place for the log's first batch, if damage to expired batches hides its position. No replica
// has those any more, so it counts back from the end of the damage. In any other case it returns the damage.
func (s *Store) placeAfterExpired(v *view, batches []batch.View, damage *Damaged) (int64, error) {
	s.mu.Lock()
	start := s.logStart
	s.mu.Unlock()
	last := slices.IndexFunc(batches, func(b batch.View) bool { return b.Next() == damage.End })
	if damage.Offset >= start || batches[0].Base() != start || last < 0 {
		return 0, damage
	}
	position := v.bytes
	if damage.End < v.end {
		next := v.index.byOffset(damage.End)
		if model.Offset(next.key) != damage.End {
			return 0, damage
		}
		position = next.position
	}
	for _, b := range batches[:last+1] {
		position -= int64(len(b))
	}
	if position <= damage.Position {
		return 0, damage
	}
	// Reads search those bytes for the first batch; see skipExpired.
	if err := clearBadPages(v.file, damage.Position, position); err != nil {
		return 0, fmt.Errorf("repair segment file %s: %w", v.name, err)
	}
	return position, nil
}

// mend writes anew the indexes that were found broken.
func (s *Store) mend() error {
	for {
		var next *part
		p, err := s.take(func(parts []*part) *part {
			if i := slices.IndexFunc(parts, func(p *part) bool { return p.reseal }); i >= 0 {
				next = parts[i]
			}
			return next
		})
		if _, lost := errors.AsType[*Damaged](err); lost { // a read reports that, and it must not fail a sync
			s.mu.Lock()
			next.reseal = false
			s.mu.Unlock()
			continue
		}
		if err != nil || p == nil {
			return err
		}
		s.mu.Lock()
		whole := p.loaded // else batches broke since then: who reads them next has the index made again
		s.mu.Unlock()
		if whole {
			err = s.seal(p.part, p.name)
		}
		s.mu.Lock()
		p.reseal = err != nil
		s.mu.Unlock()
		s.give(p)
		if err != nil {
			return err
		}
	}
}
