package segment

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
)

// Large batches go straight to the files that they will be read from, before they are
// committed, and the journal keeps their places only: they are written once, not twice.
//
// They go behind what was appended if that is all there is before them, or else to files of
// their own, one behind the other. Append then finds its batch there, and takes such a
// file for the store's next part. If something else was committed,
// what stands there is given up: no byte of it is written over, and no file of it
// removed, while a journal may name it. See Settled.

// Fewer times less bytes than Rule.Batch a batch may have that follows others on their way.
const Fewer = 16

// Rule says when a batch goes straight to its file.
type Rule struct {
	// Batch is how many bytes it has; Fewer times less will do while those before it are on
	// their way there.
	Batch int
	// Segment is how many bytes this node's segments have. The file before has at least a
	// leastPart of that if a new one is needed, or of what segments turn out to have.
	Segment int64
}

const leastPart = 8

// smallFile is never too small a file to begin the next one behind it, in bytes.
const smallFile = 512 << 10

// Place is where a batch went. The journal keeps it with the batch's head.
type Place struct {
	File     model.Offset // the base that the file is named by
	Position int64
	Head     [batch.HeaderSize]byte
}

// straight is a batch in its place that Append has not asked for.
type straight struct {
	part   *part
	at     int64
	size   int64
	head   [batch.HeaderSize]byte
	synced bool
}

func (b *straight) base() model.Offset { return batch.View(b.head[:]).Base() }
func (b *straight) next() model.Offset { return batch.View(b.head[:]).Next() }

// ahead is what went straight to files and is not committed yet. Under Store.mu.
//
// Invariants: batches are in the order of their offsets, and follow each other without
// a gap within a file. Those of one file begin where the store's batches in it end. Files
// that no batch was taken from are in files, in order.
type ahead struct {
	batches []straight
	files   []*part
	open    *part // takes the batch at offset next, at byte size
	next    model.Offset
	size    int64
	written []*part // not synced since; each counts as used
	newFile bool    // … and one of them is new
}

// of says whether any batch is in the part that batches are appended to.
func (r *ahead) of(p *part) bool { return len(r.batches) > 0 && r.batches[0].part == p }

// Straight writes a stamped batch where Append will look for it, if the rule wants it
// and the batches before it are where they should be; otherwise ok is false and nothing
// has changed. SyncStraight makes it durable. The generation is that of the journal which
// will name the place.
//
// It is the journal's to call, with SyncStraight, beside the writer.
func (s *Store) Straight(v batch.View, generation uint64, rule Rule) (at Place, ok bool, err error) {
	if !s.wants(len(v), rule) {
		return at, false, nil
	}
	if _, err := batch.Parse(v); err != nil {
		return at, false, nil // whoever appends it will say what is wrong
	}
	s.mu.Lock()
	p, err := s.room(v, rule)
	if p == nil || err != nil {
		s.mu.Unlock()
		return at, false, unlessFull(err)
	}
	before := p.named
	p.named = max(before, generation)
	at = Place{File: p.base, Position: s.ahead.size, Head: [batch.HeaderSize]byte(v)}
	s.ahead.batches = append(s.ahead.batches, straight{part: p, at: at.Position, size: int64(len(v)), head: at.Head})
	s.ahead.size, s.ahead.next = at.Position+int64(len(v)), v.Next()
	if !slices.Contains(s.ahead.written, p) {
		p.users++
		s.ahead.written = append(s.ahead.written, p)
	}
	s.mu.Unlock()
	if _, err = p.file.WriteAt(v, at.Position); err == nil {
		return at, true, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ahead.open = nil
	if n := len(s.ahead.batches); n > 0 && s.ahead.batches[n-1].part == p { // or it was given up meanwhile
		s.ahead.batches = s.ahead.batches[:n-1]
		p.named = before
		if i := slices.Index(s.ahead.files, p); i >= 0 && (n == 1 || s.ahead.batches[n-2].part != p) {
			s.ahead.files = s.ahead.files[:i]
			s.discard(p)
		}
	}
	return at, false, unlessFull(err)
}

// wants says whether a batch has enough bytes for the rule.
func (s *Store) wants(size int, rule Rule) bool {
	if size >= rule.Batch {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return size >= rule.Batch/Fewer && len(s.ahead.batches) > 0
}

// unlessFull keeps an error but one of a full disk: then the journal takes the batch
// whole, for which room is held back.
func unlessFull(err error) error {
	if err == nil || errors.Is(err, disk.ErrNoSpace) {
		return nil
	}
	return fmt.Errorf("write a batch to its segment: %w", err)
}

// room finds, or makes, the file that a batch goes to, at byte ahead.size. Under mu.
func (s *Store) room(v batch.View, rule Rule) (*part, error) {
	r := &s.ahead
	if s.shut {
		return nil, nil
	}
	if r.open != nil && v.Base() == r.next && !r.open.full {
		return r.open, nil
	}
	last, size, next := s.active(), int64(0), s.end
	if last != nil {
		size = last.bytes
		if len(r.batches) == 0 && v.Base() == s.end && !last.full && !s.held {
			r.open, r.next, r.size = last, s.end, size
			r.newFile = r.newFile || !last.entered
			return last, nil
		}
	}
	if n := len(r.batches); n > 0 {
		b := &r.batches[n-1]
		last, next, size = b.part, b.next(), b.at+b.size
	}
	least := rule.Segment / leastPart
	if s.rolled > 0 { // whoever leads may roll sooner than this node would
		least = min(least, max(s.rolled/leastPart, smallFile))
	}
	if len(v) < rule.Batch || v.Base() < next || last != nil && size < least && !last.full {
		return nil, nil
	}
	if last != nil && last.base == v.Base() {
		return nil, nil
	}
	p, err := s.create(v.Base())
	if errors.Is(err, fs.ErrExist) {
		return nil, nil // one that is to be removed has the name
	}
	if err != nil {
		return nil, err
	}
	r.files = append(r.files, p)
	r.open, r.next, r.size = p, v.Base(), 0
	r.newFile = true
	return p, nil
}

// SyncStraight makes durable what went straight to its files. If it fails, nothing may be
// written any more.
func (s *Store) SyncStraight() error {
	s.mu.Lock()
	written, newFile := s.ahead.written, s.ahead.newFile
	s.ahead.written, s.ahead.newFile = nil, false
	s.mu.Unlock()
	var err error
	for _, p := range written {
		err = s.syncFile(p, s.dir)
	}
	for dir := s.dir; newFile && err == nil; dir = path.Dir(dir) {
		err, newFile = s.syncDir(dir), dir != "."
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.ahead.batches {
		b := &s.ahead.batches[i]
		b.synced = b.synced || err == nil && slices.Contains(written, b.part)
	}
	for _, p := range written {
		p.entered = p.entered || err == nil
		s.unuse(p)
	}
	return err
}

// takeStraight looks for a batch that is to be appended among those that went straight to
// their files. If it is there, the store has it now.
func (s *Store) takeStraight(v batch.View) (bool, error) {
	s.mu.Lock()
	s.held = true
	r, p := &s.ahead, s.active()
	if len(r.batches) == 0 {
		r.open = nil // what is appended now comes behind what is there
		s.mu.Unlock()
		return false, nil
	}
	b := r.batches[0]
	s.mu.Unlock()
	switch {
	case b.base() == s.end && b.synced && bytes.Equal(b.head[:], v[:batch.HeaderSize]):
	case b.part != p && v.Next() <= b.base():
		return false, nil // it belongs to the file before
	default:
		return false, s.giveUp()
	}
	if b.part != p && p != nil {
		if err := s.complete(p); err != nil {
			return false, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if b.part != p {
		r.files = r.files[1:]
		s.parts = append(s.parts, b.part)
	}
	r.batches = r.batches[1:]
	s.count(b.part, v)
	return true, nil
}

// free ends what the writer does to the active part.
func (s *Store) free() {
	s.mu.Lock()
	s.held = false
	s.mu.Unlock()
}

// giveUp forgets what went straight to its files: something else was committed.
func (s *Store) giveUp() error {
	s.mu.Lock()
	if p := s.active(); p != nil && s.ahead.of(p) {
		p.frozen = true
	}
	s.forget()
	s.mu.Unlock()
	return s.sweep()
}

// forget lets go of what went straight to files and was not appended. Under mu.
func (s *Store) forget() {
	for _, p := range s.ahead.files {
		s.discard(p)
	}
	s.ahead.batches, s.ahead.files, s.ahead.open = nil, nil, nil
}

// isGrowing says whether batches that went straight to a part are not appended yet. No
// more go there from now on, until free.
func (s *Store) isGrowing(p *part) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held = true
	if s.ahead.open == p {
		s.ahead.open = nil
	}
	return s.ahead.of(p)
}

// Settled says that the journal begins with the given generation: files that only earlier
// ones name are free, from the next sync on. It says whether there are any that wait for it.
func (s *Store) Settled(generation uint64) (waiting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settled = generation
	return len(s.left) > 0 || slices.ContainsFunc(s.parts, func(p *part) bool { return p.frozen })
}

// thaw completes frozen parts and removes files that no journal names any more.
func (s *Store) thaw() error {
	s.mu.Lock()
	var free []*part
	for _, p := range s.parts {
		if p.frozen && !p.partial && !s.isNamed(p.named) {
			free = append(free, p)
		}
	}
	s.left = slices.DeleteFunc(s.left, func(f doomed) bool {
		if !s.isNamed(f.named) {
			s.trash = append(s.trash, f)
			return true
		}
		return false
	})
	s.mu.Unlock()
	for _, p := range free {
		if err := s.complete(p); err != nil {
			return err
		}
	}
	if len(free) > 0 {
		return s.Drop(s.dropped)
	}
	return s.sweep()
}

// isNamed says whether a file named last in a generation, 0 for none, may be named by
// the journal still. Under mu.
func (s *Store) isNamed(generation uint64) bool { return generation != 0 && generation >= s.settled }

func parseLeft(name string) (base model.Offset, n int, ok bool) {
	if !strings.HasSuffix(name, leftSuffix) {
		return 0, 0, false
	}
	_, err := fmt.Sscanf(name, "%d.%d"+leftSuffix, &base, &n)
	return base, n, err == nil && name == leftName(base, n)
}

// leftName is for the n-th file that the store has no use for, and a journal may.
func leftName(base model.Offset, n int) string {
	return fmt.Sprintf("%0*d.%d%s", nameDigits, base, n, leftSuffix)
}

// Fetch reads the batch that a journal names, from a store that is not open, and says
// which file has it. What is not there, or not intact, is *Damaged.
func Fetch(fsys disk.FS, dir string, at Place) (b batch.View, name string, err error) {
	names := []string{(&part{base: at.File}).name(), (&part{base: at.File, rolled: true}).name()}
	cause := &Damaged{File: path.Join(dir, names[0]), Position: at.Position,
		Cause: "the journal references a batch in this file, which does not exist"}
	for i := 0; i < len(names); i++ {
		b, err := fetch(fsys, path.Join(dir, names[i]), at)
		var damaged *Damaged
		switch {
		case err == nil:
			return b, names[i], nil
		case errors.As(err, &damaged):
			cause = damaged
		case !errors.Is(err, fs.ErrNotExist):
			return nil, "", err
		}
		if i != 1 {
			continue
		}
		infos, err := fsys.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, "", fmt.Errorf("look for a batch: %w", err)
		}
		for _, info := range infos {
			if !strings.HasPrefix(info.Name(), names[0][:nameDigits]) {
				continue
			}
			if _, _, ok := parseLeft(info.Name()); ok {
				names = append(names, info.Name())
			}
		}
	}
	return nil, "", cause
}

func fetch(fsys disk.FS, name string, at Place) (batch.View, error) {
	file, err := fsys.Open(name)
	if err != nil {
		return nil, fmt.Errorf("open segment file: %w", err)
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, fmt.Errorf("read segment file %s: %w", name, err)
	}
	r := &reader{file: file, name: name, limit: size}
	v, err := r.next(at.Position, batch.View(at.Head[:]).Base())
	if err == nil && !bytes.Equal(v[:batch.HeaderSize], at.Head[:]) {
		return nil, &Damaged{File: name, Position: at.Position, Cause: "the batch differs from the one that the journal " +
			"references"}
	}
	return v, err
}
