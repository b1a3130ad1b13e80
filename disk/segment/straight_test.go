package segment

import (
	"bytes"
	"errors"
	"sync"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// A journal writes batches straight to their files while the writer appends those before,
// rolls, syncs and drops, and readers read. For the race detector.
func TestStraightBesideTheWriter(t *testing.T) {
	f := folder(t)
	s, err := open(f, dir, 0, 0, 300, nil)
	must(t, err)
	const batches, perSync = 600, 4
	durable := make(chan batch.View, 3*perSync)
	var work sync.WaitGroup
	straight := 0
	work.Go(func() {
		defer close(durable)
		for o := 0; o < batches; o += perSync {
			var some []batch.View
			for i := range perSync {
				b := make1(model.Offset(o+i), at(model.Offset(o+i)), 1, 20*(o%50))
				_, ok, err := s.Straight(b, 1, Rule{Batch: 300, Segment: 2000 * leastPart})
				if err != nil {
					t.Error(err)
					return
				}
				if ok {
					straight++
				}
				some = append(some, b)
			}
			if err := s.SyncStraight(); err != nil {
				t.Error(err)
				return
			}
			for _, b := range some {
				durable <- b
			}
		}
	})
	for b := range durable {
		must(t, s.Append(b))
		switch end := b.Next(); {
		case end%97 == 0:
			must(t, s.Roll(end))
		case end%89 == 0:
			rest, err := s.BeginSync()
			must(t, err)
			work.Go(func() {
				if err := rest(); err != nil {
					t.Error(err)
				}
			})
		case end%83 == 0:
			must(t, s.Drop(end/2))
		}
		work.Go(func() {
			run, err := s.Read(b.Base(), 1)
			if err != nil && !errors.Is(err, errBelowStart) || err == nil && !bytes.Equal(run, b) {
				t.Errorf("offset %d reads as %d bytes, %v", b.Base(), len(run), err)
			}
		})
	}
	work.Wait()
	if s.End() != batches || straight < batches/4 {
		t.Fatalf("the store ends at %d of %d, %d batches went straight to it", s.End(), batches, straight)
	}
	must(t, s.Close())
}

// What one write takes is written once: appending finds it.
func TestStraightIsWrittenOnce(t *testing.T) {
	d := simdisk.New()
	s, err := Open(d.FS(), dir, 0, 0, nil)
	must(t, err)
	var all []byte
	for o := range model.Offset(5) {
		b := make1(o, at(o), 1, 1000)
		place, ok, err := s.Straight(b, 1, Rule{Batch: 1000, Segment: 1 << 20 * leastPart})
		if err != nil || !ok || place.File != 0 || place.Position != int64(len(all)) {
			t.Fatalf("batch %d went to %+v: %v, %v", o, place, ok, err)
		}
		all = append(all, b...)
	}
	must(t, s.SyncStraight())
	d.SetFree(0)
	for _, b := range split(t, all) {
		must(t, s.Append(b))
	}
	if run, err := s.Read(0, 1<<20); err != nil || !bytes.Equal(run, all) {
		t.Fatalf("%d of %d bytes are there: %v", len(run), len(all), err)
	}
}

// A repair may write whole pages, and so does not run while others write behind it.
func TestNoRepairWhileAFileGrows(t *testing.T) {
	s, err := Open(simdisk.New().FS(), dir, 0, 0, nil)
	must(t, err)
	a, b := make1(0, 1, 1, 100), make1(1, 2, 1, 100)
	for _, v := range []batch.View{a, b} {
		if _, ok, err := s.Straight(v, 1, Rule{}); err != nil || !ok {
			t.Fatal(ok, err)
		}
	}
	must(t, s.SyncStraight())
	must(t, s.Append(a))
	if err := s.Repair(a); err == nil {
		t.Fatal("repaired while another batch is on its way")
	}
	must(t, s.Append(b))
	must(t, s.Repair(a))
}

// A file that was given up with batches in it has no index yet: nothing is damaged.
func TestAFrozenFileIsNoDamage(t *testing.T) {
	d := simdisk.New()
	s, err := Open(d.FS(), dir, 0, 0, nil)
	must(t, err)
	for o := range model.Offset(2) {
		_, _, err := s.Straight(make1(o, 1, 1, 100), 1, Rule{})
		must(t, err)
	}
	must(t, s.SyncStraight())
	must(t, s.Append(make1(0, 1, 1, 100)))
	must(t, s.Append(make1(1, 5, 1, 100))) // another than the one that is there
	must(t, s.Sync())
	if segs := s.segments(); len(segs) != 2 {
		t.Fatalf("segments are %+v", segs)
	}
	if s, err = Open(d.FS(), dir, 0, 2, nil); err != nil || s.Rebuilt() != 0 {
		t.Fatalf("%v, or an index counts as damaged", err)
	}
}

// A leader may roll sooner than this node expects. Batches go straight to their files again
// though one went another way.
func TestStraightWithSmallSegments(t *testing.T) {
	s, err := Open(simdisk.New().FS(), dir, 0, 0, nil)
	must(t, err)
	rule := Rule{Batch: 100 << 10, Segment: 8 << 20 * leastPart}
	straight := 0
	for o := model.Offset(0); o < 64; o += 2 {
		a, b := make1(o, 1, 1, 200<<10), make1(o+1, 1, 1, 10)
		_, ok, err := s.Straight(a, 1, rule)
		must(t, err)
		must(t, s.SyncStraight())
		if ok && o > 16 {
			straight++
		}
		must(t, s.Append(a))
		must(t, s.Append(b)) // small: it ends the file's turn
		if o%16 == 14 {
			must(t, s.Roll(o+2))
		}
	}
	if straight < 6 {
		t.Errorf("%d batches of 23 went straight to their files", straight)
	}
}

func split(t *testing.T, run []byte) []batch.View {
	t.Helper()
	vs, err := batch.Split(run)
	must(t, err)
	return vs
}

// A partition that began with small batches need not fill a file before large ones are
// written once.
func TestStraightGoesBehindWhatWasAppended(t *testing.T) {
	s, err := Open(simdisk.New().FS(), dir, 0, 0, nil)
	must(t, err)
	small, large := make1(0, at(0), 1, 10), make1(1, at(1), 1, 1000)
	must(t, s.Append(small))
	rule := Rule{Batch: 1000, Segment: 1 << 20 * leastPart}
	place, ok, err := s.Straight(large, 1, rule)
	if err != nil || !ok || place.Position != int64(len(small)) {
		t.Fatalf("the batch went to %+v: %v, %v", place, ok, err)
	}
	must(t, s.SyncStraight())
	must(t, s.Append(large))
	if run, err := s.Read(0, 1<<20); err != nil || bases(t, run) != "0 1" {
		t.Fatalf("%s are there: %v", bases(t, run), err)
	}
	if _, ok, err := s.Straight(make1(3, at(3), 1, 1000), 1, rule); err != nil || ok {
		t.Fatalf("a batch went to its file before the one that it follows: %v, %v", ok, err)
	}
}

// hooked calls meanwhile in the middle of each write.
type hooked struct {
	disk.FS
	meanwhile func()
}

type hookedFile struct {
	disk.File
	of *hooked
}

func (h *hooked) Create(name string) (disk.File, error) {
	f, err := h.FS.Create(name)
	return &hookedFile{f, h}, err
}

func (f *hookedFile) WriteAt(b []byte, at int64) (int, error) {
	f.of.meanwhile()
	return f.File.WriteAt(b, at)
}

// What a deposed leader stamped may have the offsets of what is being appended, and a
// segment's index goes where its next batch would: neither may meet a batch there.
func TestNothingGoesStraightWhereTheWriterIs(t *testing.T) {
	h := &hooked{FS: simdisk.New().FS(), meanwhile: func() {}}
	s, err := Open(h, dir, 0, 0, nil)
	must(t, err)
	must(t, s.Append(make1(0, at(0), 1, 10)))
	wrote, rule := 0, Rule{Batch: 1000, Segment: 1 << 20 * leastPart}
	h.meanwhile = func() {
		wrote++
		hook := h.meanwhile
		h.meanwhile = func() {}
		defer func() { h.meanwhile = hook }()
		if _, ok, err := s.Straight(make1(s.End(), at(9), 1, 1000), 1, rule); ok || err != nil {
			t.Errorf("write %d: %v, %v", wrote, ok, err)
		}
	}
	must(t, s.Append(make1(1, at(1), 1, 10)))
	must(t, s.Roll(2))
	if wrote != 2 {
		t.Errorf("%d writes", wrote)
	}
}

// An fsync reports lost pages only once, and the writer and the journal sync the same file.
func TestAFailedSyncFailsTheOtherWritersSyncs(t *testing.T) {
	for _, writerFirst := range []bool{true, false} {
		d, s := filled(t)
		must(t, s.Append(make1(35, at(35), 1, 20)))
		if _, ok, err := s.Straight(make1(36, at(36), 1, 100), 1, Rule{Batch: 100}); err != nil || !ok {
			t.Fatal(ok, err)
		}
		first, second := s.Sync, s.SyncStraight
		if !writerFirst {
			first, second = second, first
		}
		d.FailSync(dir, 1)
		if a, b := first(), second(); !errors.Is(a, simdisk.ErrFault) || !errors.Is(b, simdisk.ErrFault) {
			t.Errorf("the writer syncs first: %t; the errors are %v and %v", writerFirst, a, b)
		}
	}
}
