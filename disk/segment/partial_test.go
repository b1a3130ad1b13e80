package segment

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

func filledTimes() FirstTimes { return FirstTimes{0: at(0), 10: at(10), 20: at(20), 30: at(30)} }

// scrubAndRestore reads the offsets from one on as the scrub does, and restores three batches at a time.
func scrubAndRestore(t *testing.T, s *Store, from model.Offset) {
	t.Helper()
	for o, writes := from, 0; o < 35; {
		run, err := s.Scrub(o, 1)
		if err == nil && bytes.Equal(run, make1(o, at(o), 1, 20)) {
			o++
			continue
		}
		for ; err != nil; writes++ {
			damage, ok := errors.AsType[*Damaged](err)
			if !ok || writes > 50 || damage.End <= damage.Offset {
				t.Fatalf("offset %d after %d writes: %+v", o, writes, err)
			}
			first := max(damage.Offset, from)
			run = nil
			for b := first; b < min(first+3, 35); b++ {
				run = append(run, make1(b, at(b), 1, 20)...)
			}
			err = s.Restore(first, run)
		}
		if run, err := s.Read(o, 1); err == nil && !bytes.Equal(run, make1(o, at(o), 1, 20)) {
			t.Fatalf("offset %d is served wrongly", o)
		}
	}
}

// TestLostFilesAreRestored damages each file of an open store, and of one that is opened afterwards.
func TestLostFilesAreRestored(t *testing.T) {
	intact, _ := filled(t)
	for _, f := range intact.Files() {
		faults := []func(*simdisk.Disk) error{func(d *simdisk.Disk) error { return d.Delete(f.Name) }}
		for size := int64(0); size < f.Size; size += 37 {
			faults = append(faults, func(d *simdisk.Disk) error { return d.Replace(f.Name, d.Bytes(f.Name)[:size]) })
		}
		for _, other := range intact.Files() {
			faults = append(faults, func(d *simdisk.Disk) error { return d.Replace(f.Name, d.Bytes(other.Name)) })
		}
		for i := range 2 * len(faults) {
			d := intact.Clone()
			s, err := Recover(d.FS(), dir, 0, 35, nil, filledTimes())
			must(t, err)
			must(t, faults[i/2](d))
			if i%2 == 1 {
				must(t, s.Close())
				s, err = Recover(d.FS(), dir, 0, 35, nil, filledTimes())
				must(t, err)
			}
			scrubAndRestore(t, s, 0)
			must(t, s.Append(make1(35, at(35), 1, 20)))
			must(t, s.Sync())
			d.Crash(simdisk.CrashMode{}, nil)
			if n, found, err := Verify(d.FS(), dir, 0, 36); n != 36 || found != nil || err != nil {
				t.Fatalf("%s, fault %d: %d batches, %v, %v", f.Name, i, n, found, err)
			}
		}
	}
}

func TestAGapIsRestoredFromTheLogStart(t *testing.T) {
	d, _ := filled(t)
	must(t, d.Delete(dir+"/00000000000000000000.segment"))
	s, err := Recover(d.FS(), dir, 0, 35, nil, filledTimes())
	must(t, err)
	s.SetLogStart(4)
	scrubAndRestore(t, s, 4)
	must(t, s.Drop(4))
	if n, found, err := Verify(d.FS(), dir, 4, 35); n != 31 || found != nil || err != nil || s.Gaps() != nil {
		t.Fatalf("%d batches, %v, %v; gaps %v", n, found, err, s.Gaps())
	}
}

func TestASearchByTimeDoesNotSkipAGap(t *testing.T) {
	d, _ := filled(t)
	must(t, d.Delete(dir+"/00000000000000000010.segment"))
	before := contents(t, d)
	s, err := Recover(d.FS(), dir, 0, 35, nil, filledTimes())
	must(t, err)
	for o := range model.Offset(35) {
		run, err := s.ReadAt(at(o))
		gap, damaged := errors.AsType[*Damaged](err)
		mayBeInGap := o >= 10 && o <= 20 // the gap may end with the time of offset 20
		if damaged != mayBeInGap || (damaged && gap.Offset != 10) || (!damaged && !bytes.Equal(run, make1(o, at(o), 1, 20))) {
			t.Errorf("the time of offset %d: %d bytes, %v", o, len(run), err)
		}
	}
	if !maps.EqualFunc(before, contents(t, d), bytes.Equal) {
		t.Error("recovery has changed a file")
	}
}

func TestDamageBehindAGapDoesNotHideItFromASearchByTime(t *testing.T) {
	d, _ := filled(t)
	must(t, d.Delete(dir+"/00000000000000000010.segment"))
	s, err := Recover(d.FS(), dir, 0, 35, nil, filledTimes())
	must(t, err)
	must(t, d.Replace(dir+"/00000000000000000020.segment", nil))
	_, err = s.ReadAt(at(15))
	if gap, ok := errors.AsType[*Damaged](err); !ok || gap.Offset != 10 {
		t.Errorf("got %+v, want the gap at offset 10", err)
	}
}

// deniedFS refuses to open one file until it is removed, as if another user owned it.
type deniedFS struct {
	disk.FS
	name string
}

func (d *deniedFS) Open(name string) (disk.File, error) {
	if name == d.name {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
	}
	return d.FS.Open(name)
}

func (d *deniedFS) Remove(name string) error {
	if name == d.name {
		d.name = ""
	}
	return d.FS.Remove(name)
}

func TestAFileOfAnotherUserIsAGap(t *testing.T) {
	intact, _ := filled(t)
	for _, f := range intact.Files() {
		for _, hasCopy := range []bool{true, false} {
			d := intact.Clone()
			files := &deniedFS{FS: d.FS(), name: f.Name}
			// A file can span several of the partition's segments, and the gap is split at those.
			times := filledTimes()
			for _, base := range []model.Offset{3, 7, 15, 32} {
				times[base] = at(base)
			}
			s, err := Recover(files, dir, 0, 35, nil, times)
			must(t, err)
			gaps := s.Gaps()
			if len(gaps) == 0 || gaps[0].File != f.Name || !gaps[0].Denied() {
				t.Fatalf("%s: gaps %v", f.Name, gaps)
			}
			must(t, s.Append(make1(35, at(35), 1, 20)))
			must(t, s.Sync())
			if hasCopy {
				scrubAndRestore(t, s, 0)
			} else {
				files.name = "" // the operator corrects the owner
				must(t, s.Restore(gaps[0].Offset, nil))
			}
			must(t, s.Sync())
			if n, found, err := Verify(d.FS(), dir, 0, 36); n != 36 || found != nil || err != nil || s.Gaps() != nil {
				t.Fatalf("%s, copy %v: %d batches, %v, %v", f.Name, hasCopy, n, found, err)
			}
		}
	}
}

func TestAFileThatIsPutBackFillsAllItsGaps(t *testing.T) {
	d, _ := filled(t)
	const name = dir + "/00000000000000000010.segment"
	content := bytes.Clone(d.Bytes(name))
	must(t, d.Delete(name))
	s, err := Recover(d.FS(), dir, 0, 35, nil, FirstTimes{10: at(10), 13: at(13), 17: at(17)})
	must(t, err)
	file, err := d.FS().Create(name)
	must(t, err)
	must(t, file.Close())
	must(t, d.Replace(name, content))
	must(t, s.Restore(10, nil))
	if n, found, err := Verify(d.FS(), dir, 0, 35); n != 35 || found != nil || err != nil || s.Gaps() != nil {
		t.Fatalf("%d batches, %v, %v; gaps %v", n, found, err, s.Gaps())
	}
}

func TestAppendsGoOnAfterABadSectorInTheLastPage(t *testing.T) {
	d, _ := indexedFile(t, 0, false)
	file := d.Files()[0]
	must(t, d.MakeUnreadable(file.Name, file.Size-1))

	s, err := Recover(d.FS(), dir, 0, indexedBatches, nil, nil)
	must(t, err)
	must(t, s.Append(indexedBatch(indexedBatches)))
	if gaps := s.Gaps(); len(gaps) != 1 || gaps[0].Offset != indexedBatches-1 {
		t.Errorf("the gaps are %v, want one for the last batch before the append", gaps)
	}
	must(t, s.Repair(indexedBatch(indexedBatches-1)))
	for o := range model.Offset(indexedBatches + 1) {
		if run, err := s.Read(o, 1); err != nil || !bytes.Equal(run, indexedBatch(o)) {
			t.Errorf("offset %d has %d bytes: %v", o, len(run), err)
		}
	}
}
