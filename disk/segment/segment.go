package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"
	"sync"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
)

// openFiles is how many rolled files, with their indexes, a store keeps open.
const openFiles = 4

// errBelowStart is wrapped by reads of offsets that are no longer stored.
var errBelowStart = errors.New("offset is below the first stored one")

var errClosed = errors.New("segment store is closed")

// Store is one partition's segments: [Start, End), all of it readable unless it is damaged.
type Store struct {
	fs           disk.FS
	dir          string
	spacing      int64
	skipped      int64 // see SkippedBytes
	skippedFiles int

	// The writer's alone.
	tail   []byte // scratch
	broken error  // a sync failed: no more writes

	mu      sync.Mutex // guards what follows, and the fields of part that say so
	parts   []*part
	end     model.Offset
	recent  []*part // rolled parts with open files, last used last
	rebuilt uint64
	madeDir bool     // the folder exists
	newDir  bool     // … and its way from the root is not durable yet
	entries bool     // folder entries changed since the last SyncDir
	trash   []doomed // to remove
	shut    bool     // nothing goes straight to files any more
	held    bool     // … or to the active part: the writer is at it
	syncErr error    // of the first sync that failed, the writer's or the journal's

	ahead   ahead
	rolled  int64    // bytes between the last two rolls; 0: not known
	since   int64    // … and since the last one
	settled uint64   // the journal's first generation
	left    []doomed // to remove once no journal names them
	lefts   int      // how many names were given to such
	// dropped is the bound of the last Drop, which stops at a frozen part and resumes in thaw.
	dropped model.Offset

	logStart model.Offset // see SetLogStart
}

// doomed is a file that is not the store's any more, and the last generation of the
// journal in which it was named; 0: none.
type doomed struct {
	name  string
	base  model.Offset
	named uint64
}

// part is one segment. Fields but file and users change under Store.mu, by the
// writer only, who may therefore read them without it.
type part struct {
	base, end model.Offset
	bytes     int64 // of batches
	maxTime   model.Wall
	rolled    bool
	loaded    bool // index is there
	index     index
	dirty     bool // not synced; the writer's alone
	reseal    bool // under mu: the index in the file is broken, the one here is not
	first     origin
	renaming  bool // under mu: the file may have either name
	// A partial part has only the batches of [base, filled), which bytes, maxTime and index describe.
	partial bool
	filled  model.Offset
	cause   string
	// Of what went straight to the file:
	named   uint64 // under mu: the last generation of the journal in which it was named
	full    bool   // under mu: it takes no more, and is completed once all of it was appended
	entered bool   // under mu: its folder's entry is known to be durable
	frozen  bool   // behind its batches is what a journal may name: it is completed later

	syncing sync.Mutex // see syncFile

	file  disk.File // under mu; nil: closed
	users int       // under mu: reads under way
	gone  bool      // under mu: the last user closes the file
}

func (p *part) name() string {
	if p.rolled {
		return fmt.Sprintf("%0*d%s", nameDigits, p.base, rolledSuffix)
	}
	return fmt.Sprintf("%0*d%s", nameDigits, p.base, activeSuffix)
}

const (
	activeSuffix = ".active"
	rolledSuffix = ".segment"
	leftSuffix   = ".left"
	nameDigits   = 20
)

func (s *Store) path(p *part) string { return path.Join(s.dir, p.name()) }

// active is the part being appended to, or nil.
func (s *Store) active() *part {
	if n := len(s.parts); n > 0 && !s.parts[n-1].rolled && !s.parts[n-1].frozen {
		return s.parts[n-1]
	}
	return nil
}

// Start is the first stored offset; End if there is none.
func (s *Store) Start() model.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.start()
}

func (s *Store) start() model.Offset {
	if len(s.parts) == 0 {
		return s.end
	}
	return s.parts[0].base
}

// End is the offset that the next batch must begin with.
func (s *Store) End() model.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end
}

// info describes a segment.
type info struct {
	Start, End model.Offset
	Bytes      int64 // of batches
	Rolled     bool
}

// segments lists the segments in order.
func (s *Store) segments() []info {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]info, len(s.parts))
	for i, p := range s.parts {
		out[i] = info{p.base, p.end, p.bytes, p.rolled || p.frozen}
	}
	return out
}

// Rebuilt counts broken footers and indexes that were rebuilt from batches.
func (s *Store) Rebuilt() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rebuilt
}

// Append adds a stamped batch; its base must be End. On an error nothing is
// changed, and the same append may be tried again unless a sync failed before.
func (s *Store) Append(b []byte) error {
	if s.broken != nil {
		return s.broken
	}
	v, err := batch.ParseHeader(b)
	if err != nil {
		return fmt.Errorf("append to %s: %w", s.dir, err)
	}
	if len(v) != len(b) || v.Base() != s.end {
		return fmt.Errorf("append to %s: %d bytes with a batch of %d bytes at offset %d; one batch at offset %d is next",
			s.dir, len(b), len(v), v.Base(), s.end)
	}
	defer s.free()
	if there, err := s.takeStraight(v); there || err != nil {
		return err
	}
	// A placeholder keeps the room of a lost batch for Restore. Reads find it corrupt.
	if _, err := batch.Parse(b); err != nil && !batch.IsPlaceholder(b) {
		return fmt.Errorf("append to %s: %w", s.dir, err)
	}
	p := s.active()
	if p != nil && p.full {
		if err := s.complete(p); err != nil {
			return err
		}
		p = nil
	}
	if p == nil {
		if p, err = s.begin(); err != nil {
			return fmt.Errorf("create a segment in %s: %w", s.dir, err)
		}
	}
	p.dirty = true
	if _, err := p.file.WriteAt(b, p.bytes); err != nil {
		return fmt.Errorf("append to segment file %s: %w", s.path(p), err)
	}
	s.mu.Lock()
	s.count(p, v)
	s.mu.Unlock()
	return nil
}

// count takes up a batch that stands behind the others of a part. Under mu.
func (s *Store) count(p *part, v batch.View) {
	if p.bytes == 0 {
		p.first = origin{known: true, base: v.Base(), time: v.AppendTime()}
	}
	p.index.add(v, p.bytes, s.spacing)
	p.bytes += int64(len(v))
	s.since += int64(len(v))
	p.end, p.maxTime = v.Next(), p.index.maxTime
	s.end = p.end
}

// begin creates the next active file, with nothing in it.
func (s *Store) begin() (*part, error) {
	if err := s.sweep(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p, err := s.create(s.end)
	if err != nil {
		return nil, err
	}
	s.parts = append(s.parts, p)
	return p, nil
}

// create makes an empty part with its file, and the store's folder. Under mu.
func (s *Store) create(base model.Offset) (*part, error) {
	p := &part{base: base, end: base, index: newIndex(), loaded: true, maxTime: newIndex().maxTime}
	f, err := s.createNamed(s.path(p))
	if err != nil {
		return nil, err
	}
	p.file = f
	return p, nil
}

// createNamed makes a file, and the store's folder if that is new or was deleted. Under mu.
func (s *Store) createNamed(name string) (f disk.File, err error) {
	if s.madeDir {
		f, err = s.fs.Create(name)
	}
	if !s.madeDir || errors.Is(err, fs.ErrNotExist) {
		if err := s.fs.MkdirAll(s.dir); err != nil {
			return nil, err
		}
		s.madeDir, s.newDir = true, true
		f, err = s.fs.Create(name)
	}
	s.entries = s.entries || err == nil
	return f, err
}

// Roll completes the active segment, which must end at the given offset, with
// its indexes and footer, and makes it durable but for its folder's entry. The
// next append begins a new one. Without an active segment it does nothing. If there is
// more in the file that went straight to it, the segment ends behind that, or, if a crash
// comes first, at the next call.
func (s *Store) Roll(at model.Offset) error {
	if s.broken != nil {
		return s.broken
	}
	if at != s.end {
		return fmt.Errorf("roll %s at offset %d; its end is %d", s.dir, at, s.end)
	}
	p := s.active()
	if p == nil || p.bytes == 0 {
		return nil
	}
	defer s.free()
	growing := s.isGrowing(p)
	s.mu.Lock()
	s.rolled, s.since = s.since, 0
	p.full = growing
	s.mu.Unlock()
	if growing {
		return nil
	}
	return s.complete(p)
}

// complete makes a part a rolled one.
func (s *Store) complete(p *part) error {
	s.mu.Lock()
	p.renaming = true
	s.mu.Unlock()
	err := s.seal(p, s.path(p))
	s.mu.Lock()
	defer s.mu.Unlock()
	p.renaming = false
	if err != nil {
		return err
	}
	p.rolled, p.frozen = true, false
	s.touch(p)
	return nil
}

// seal writes a part's tail, syncs it and renames its file, whose present path
// is from, to that of a rolled one.
func (s *Store) seal(p *part, from string) error {
	s.tail = appendTail(s.tail[:0], &p.index, p.base, p.end, p.bytes)
	if err := overwrite(p.file, s.tail, p.bytes); err != nil {
		return fmt.Errorf("write the index of segment file %s: %w", from, err)
	}
	// A failed write may have left more behind the batches than the tail covers.
	if err := p.file.Truncate(p.bytes + int64(len(s.tail))); err != nil {
		return fmt.Errorf("write the index of segment file %s: %w", from, err)
	}
	if err := s.sync(p, from); err != nil {
		return err
	}
	to := path.Join(s.dir, (&part{base: p.base, rolled: true}).name())
	if from == to {
		return nil
	}
	// A file that was deleted while it was open is damage, which a read or the scrub reports.
	if err := s.fs.Rename(from, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("roll segment file %s: %w", from, err)
	}
	s.mu.Lock()
	s.entries = true
	s.mu.Unlock()
	return nil
}

func (s *Store) sync(p *part, name string) error {
	if err := s.syncFile(p, name); err != nil {
		s.broken = err
		return err
	}
	p.dirty = false
	return nil
}

// syncFile fails if any sync of the store has failed. The kernel reports lost pages to only one
// fsync, and both the writer and the journal sync the active file, so they also take turns.
func (s *Store) syncFile(p *part, name string) error {
	p.syncing.Lock()
	defer p.syncing.Unlock()
	return s.synced("segment file", name, p.file.Sync())
}

func (s *Store) syncDir(dir string) error {
	err := s.fs.SyncDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil // it was deleted with its files, which is damage and no failure of the disk
	}
	return s.synced("directory", dir, err)
}

// synced records the result of a sync, and returns the first failure.
func (s *Store) synced(kind, name string, err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.syncErr == nil {
		s.syncErr = fmt.Errorf("sync %s %s: %w", kind, name, err)
	}
	return s.syncErr
}

// Broken is why the store takes no more writes: a sync failed, or it was closed; nil
// while it does. The writer's to call.
func (s *Store) Broken() error { return s.broken }

// Sync makes everything appended durable. Once it failed, all writes fail.
func (s *Store) Sync() error {
	rest, err := s.BeginSync()
	if err != nil {
		return err
	}
	if err := rest(); err != nil {
		s.broken = err
	}
	return s.broken
}

// BeginSync does what of a Sync is the writer's. The rest makes durable what was
// appended before, and may run beside appends, but beside no other call that
// writes. If it fails, nothing may be written any more.
func (s *Store) BeginSync() (rest func() error, err error) {
	if s.broken != nil {
		return nil, s.broken
	}
	if err := s.sweep(); err != nil {
		return nil, err
	}
	// Without space an index waits: the batches are there without it.
	if err := s.thaw(); err != nil && !errors.Is(err, disk.ErrNoSpace) {
		return nil, err
	}
	if err := s.mend(); err != nil && !errors.Is(err, disk.ErrNoSpace) {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.active()
	if p != nil && !p.dirty {
		p = nil
	}
	name := ""
	if p != nil {
		name, p.dirty = s.path(p), false
		p.users++ // an append may complete the part meanwhile
	}
	var dirs []string
	if s.entries {
		dirs = append(dirs, s.dir)
	}
	for dir := s.dir; s.newDir && dir != "."; {
		dir = path.Dir(dir)
		dirs = append(dirs, dir)
	}
	s.entries, s.newDir = false, false
	return func() error {
		if p != nil {
			err := s.syncFile(p, name)
			s.mu.Lock()
			s.unuse(p)
			s.mu.Unlock()
			if err != nil {
				return err
			}
		}
		for _, dir := range dirs {
			if err := s.syncDir(dir); err != nil {
				return err
			}
		}
		return nil
	}, nil
}

// Drop removes rolled segments that end at or below the given offset. They are
// gone at once: a durable manifest must say start >= before already, or recovery
// would miss them.
func (s *Store) Drop(before model.Offset) error {
	s.mu.Lock()
	s.dropped = min(before, s.end)
	for len(s.parts) > 0 && (s.parts[0].rolled || s.parts[0].partial) && s.parts[0].end <= before {
		s.discard(s.parts[0])
		s.parts = s.parts[1:]
	}
	s.mu.Unlock()
	return s.sweep()
}

// Reset removes everything; the next append begins at the given offset. As with
// Drop, a durable manifest must not name what goes.
func (s *Store) Reset(at model.Offset) error {
	s.mu.Lock()
	for _, p := range s.parts {
		s.discard(p)
	}
	s.forget()
	s.parts, s.end, s.dropped = nil, at, 0
	s.mu.Unlock()
	return s.sweep()
}

// Remove removes everything and the folder, though a journal may name it. The store is
// closed then.
func (s *Store) Remove() error {
	s.mu.Lock()
	s.shut, s.settled = true, math.MaxUint64
	s.trash, s.left = append(s.trash, s.left...), nil
	s.mu.Unlock()
	if err := s.Reset(s.end); err != nil {
		return err
	}
	s.broken = errClosed
	if !s.madeDir {
		return nil
	}
	if err := s.fs.Remove(s.dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove segment directory: %w", err)
	}
	if err := s.fs.SyncDir(path.Dir(s.dir)); err != nil {
		return fmt.Errorf("remove segment directory %s: %w", s.dir, err)
	}
	return nil
}

// Close closes all files without syncing them.
func (s *Store) Close() error {
	if s.broken == nil {
		s.broken = errClosed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	s.shut = true
	for _, p := range append(s.parts, s.ahead.files...) {
		errs = append(errs, s.release(p))
	}
	s.parts, s.recent, s.ahead.files = nil, nil, nil
	return errors.Join(errs...)
}

// discard marks a part's file for removal. Under mu.
func (s *Store) discard(p *part) {
	s.trash = append(s.trash, doomed{p.name(), p.base, p.named})
	s.recent = slices.DeleteFunc(s.recent, func(o *part) bool { return o == p })
	_ = s.release(p) // its content is not wanted any more
}

// unuse ends a use of a part's file. Under mu.
func (s *Store) unuse(p *part) {
	if p.users--; p.gone {
		_ = s.release(p)
	}
}

// release closes a part's file now, or once its last reader is done. Under mu.
func (s *Store) release(p *part) error {
	p.gone = true
	if p.users > 0 || p.file == nil {
		return nil
	}
	f := p.file
	p.file = nil
	return f.Close()
}

// sweep removes files that are marked, or gives them another name while a journal may
// name them; what cannot be removed stays marked.
func (s *Store) sweep() error {
	for {
		s.mu.Lock()
		if len(s.trash) == 0 {
			s.mu.Unlock()
			return nil
		}
		f, left := s.trash[0], doomed{}
		if s.isNamed(f.named) {
			s.lefts++
			left = doomed{leftName(f.base, s.lefts), f.base, f.named}
		}
		s.mu.Unlock()
		var err error
		if left.name != "" {
			if err = s.fs.Rename(path.Join(s.dir, f.name), path.Join(s.dir, left.name)); err == nil {
				// Before the old name is used again, and its entry takes this one's place.
				if err = s.syncDir(s.dir); err != nil {
					s.broken = err
				}
			} else if errors.Is(err, fs.ErrNotExist) {
				err, left = nil, doomed{}
			}
		} else if err = s.fs.Remove(path.Join(s.dir, f.name)); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		if err != nil {
			return fmt.Errorf("remove segment file: %w", err)
		}
		s.mu.Lock()
		s.trash, s.entries = s.trash[1:], true
		if left.name != "" {
			s.left = append(s.left, left)
		}
		s.mu.Unlock()
	}
}
