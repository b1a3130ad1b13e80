package segment

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// contents are the bytes of a disk's files, by name.
func contents(t *testing.T, d *simdisk.Disk) map[string][]byte {
	t.Helper()
	out := map[string][]byte{}
	for _, f := range d.Files() {
		h, err := d.FS().Open(f.Name)
		must(t, err)
		b := make([]byte, f.Size)
		_, err = h.ReadAt(b, 0)
		must(t, err)
		must(t, h.Close())
		out[f.Name] = b
	}
	return out
}

// TestEveryFlipIsSeenAndMended: whichever byte of an open store has a bit flipped, Verify
// sees it, and after repairs of what reads complained of, and a sync, every file
// is byte for byte what it was.
func TestEveryFlipIsSeenAndMended(t *testing.T) {
	d, _ := filled(t)
	want := contents(t, d)
	repaired, rebuilt := 0, 0
	for _, f := range d.Files() {
		for bit := int64(0); bit < f.Size*8; bit += 7 {
			c := d.Clone()
			s, err := open(c.FS(), dir, 0, 35, 300, nil)
			must(t, err)
			must(t, c.FlipBit(f.Name, bit))
			_, found, err := Verify(c.FS(), dir, 0, 35)
			must(t, err)
			if len(found) == 0 || found[0].File != f.Name {
				t.Fatalf("%s bit %d: not seen: %v", f.Name, bit, found)
			}
			for o := model.Offset(0); o < 35; o++ {
				_, err := s.Read(o, 1)
				var damage *Damaged
				if err == nil {
					continue
				}
				if !errors.As(err, &damage) || damage.Offset > o {
					t.Fatalf("%s bit %d: offset %d: %v", f.Name, bit, o, err)
				}
				must(t, s.Repair(make1(damage.Offset, at(damage.Offset), 1, 20)))
				repaired++
				if _, err := s.Read(o, 1); err != nil {
					t.Fatalf("%s bit %d: still: %v", f.Name, bit, err)
				}
			}
			rebuilt += int(s.Rebuilt())
			must(t, s.Sync())
			must(t, s.Close())
			if s, err = open(c.FS(), dir, 0, 35, 300, nil); err != nil { // a broken footer is seen at open
				t.Fatalf("%s bit %d: %v", f.Name, bit, err)
			}
			must(t, s.Sync())
			if got := contents(t, c); !bytes.Equal(got[f.Name], want[f.Name]) {
				t.Fatalf("%s bit %d: the file is not what it was", f.Name, bit)
			}
		}
	}
	if repaired == 0 || rebuilt == 0 {
		t.Fatalf("%d batches repaired, %d indexes rebuilt", repaired, rebuilt)
	}
}

// TestAFlipInTheActiveSegmentCostsNothingElse: a store with one flipped bit in its active
// file opens, or two in different batches, if the head before each can be believed; all
// else is read as it was, and after repairs of what reads complained of the file is too.
func TestAFlipInTheActiveSegmentCostsNothingElse(t *testing.T) {
	d, _ := filled(t)
	name := dir + "/00000000000000000030.active"
	want := contents(t, d)[name]
	next := make1(35, at(35), 1, 20)
	bits, refused := int64(len(want))*8, 0
	for i := range 2 * bits {
		c, flips := d.Clone(), 1+int(i/bits)
		for n := range int64(flips) {
			must(t, c.FlipBit(name, (i+n*bits*2/5)%bits))
		}
		s, err := open(c.FS(), dir, 0, 35, 300, nil)
		var damage *Damaged
		if errors.As(err, &damage) {
			refused++
			continue
		}
		must(t, err)
		repaired := 0
		for o := model.Offset(30); o < 35; o++ {
			run, err := s.Read(o, 1)
			for ; errors.As(err, &damage) && repaired < flips; run, err = s.Read(o, 1) {
				must(t, s.Repair(make1(damage.Offset, at(damage.Offset), 1, 20)))
				repaired++
			}
			if err != nil || !bytes.Equal(run, make1(o, at(o), 1, 20)) {
				t.Fatalf("%d flips from bit %d: offset %d after %d repairs: %v", flips, i%bits, o, repaired, err)
			}
		}
		must(t, s.Append(next))
		must(t, s.Sync())
		if got := contents(t, c)[name]; repaired != flips || !bytes.Equal(got, append(slices.Clone(want), next...)) {
			t.Fatalf("%d flips from bit %d: after %d repairs the file is not what it was", flips, i%bits, repaired)
		}
		must(t, s.Close())
	}
	// The stamp, size, version and count of each of five batches.
	if heads := 5 * 8 * (batch.StampSize + 10); refused == 0 || refused > 3*heads {
		t.Fatalf("%d flips were refused, of heads there are %d", refused, heads)
	}
}

// TestAWriteThatWasLostIsMended: damage as wide as a sector takes several batches,
// or batches and the index behind them, be it zeros or what belonged elsewhere. As
// long as the footer stands the store opens, and repairs of what reads complain of
// make the file what it was.
func TestAWriteThatWasLostIsMended(t *testing.T) {
	d, _ := filled(t)
	name := dir + "/00000000000000000010.segment"
	want := contents(t, d)[name]
	both := 0
	for from := int64(0); from < int64(len(want))-footerSize; from += 9 {
		c := d.Clone()
		wide := make([]byte, min(512, int64(len(want))-footerSize-from))
		for i := range wide {
			wide[i] = byte(from%2) * byte(i*i+i/7)
		}
		must(t, c.Overwrite(name, from, wide))
		s, err := open(c.FS(), dir, 0, 35, 300, nil)
		must(t, err)
		repaired := 0
		for o := model.Offset(10); o < 20; {
			_, err := s.Read(o, 1)
			var damage *Damaged
			switch {
			case err == nil:
				o++
			case !errors.As(err, &damage) || repaired == 10:
				t.Fatalf("from byte %d: offset %d after %d repairs: %v", from, o, repaired, err)
			default:
				must(t, s.Repair(make1(damage.Offset, at(damage.Offset), 1, 20)))
				repaired++
			}
		}
		if repaired > 0 && s.Rebuilt() > 0 {
			both++
		}
		must(t, s.Sync())
		if !bytes.Equal(contents(t, c)[name], want) {
			t.Fatalf("from byte %d: the file is not what it was", from)
		}
		must(t, s.Close())
	}
	if both == 0 {
		t.Fatal("never both batches and an index")
	}
}

func TestRepairTakesNothingElse(t *testing.T) {
	d, s := filled(t)
	want := contents(t, d)
	broken := slices.Clone(make1(3, at(3), 1, 20))
	broken[len(broken)-1] ^= 1
	for what, b := range map[string][]byte{
		"a damaged batch":      broken,
		"one of another size":  make1(3, at(3), 1, 21),
		"one across the next":  make1(9, at(9), 2, 20),
		"one that is not here": make1(35, at(35), 1, 20),
		"two batches":          append(slices.Clone(make1(3, at(3), 1, 20)), make1(4, at(4), 1, 20)...),
		"the last, too short":  make1(34, at(34), 1, 19),
	} {
		if err := s.Repair(b); err == nil && what != "one of another size" {
			t.Errorf("%s was taken", what)
		} else if err == nil {
			t.Errorf("%s was taken, and wrote into its neighbour", what)
		}
	}
	name := dir + "/00000000000000000000.segment"
	if got := contents(t, d); !bytes.Equal(got[name], want[name]) {
		t.Error("a refused repair changed the file")
	}
}

func TestVerifyGoesOnBehindDamage(t *testing.T) {
	d, _ := filled(t)
	name := dir + "/00000000000000000010.segment"
	size := int64(len(make1(0, 0, 1, 20)))
	must(t, d.FlipBit(name, 8*(size+90)))   // offset 11
	must(t, d.FlipBit(name, 8*(8*size+90))) // offset 18, behind an index entry
	must(t, d.FlipBit(dir+"/00000000000000000030.active", 8*90))
	n, found, err := Verify(d.FS(), dir, 0, 35)
	must(t, err)
	var at []model.Offset
	for _, f := range found {
		at = append(at, f.Offset)
	}
	if !slices.Equal(at, []model.Offset{11, 18, 30}) || n < 20 {
		t.Fatalf("%d batches read, damage found at %v", n, found)
	}
	if n, found, err := Verify(simdisk.New().FS(), dir, 5, 5); n != 0 || found != nil || err != nil {
		t.Fatal(n, found, err)
	}
	if _, found, err := Verify(simdisk.New().FS(), dir, 0, 5); len(found) != 1 || err != nil {
		t.Fatal(found, err)
	}
}

func TestVerifyTellsAMissingFileFromADamagedOne(t *testing.T) {
	for missing, want := range map[string]string{
		"00000000000000000010.segment": "offsets 10 to 19, is missing",
		"00000000000000000030.active":  "offsets 30 to 34, is missing",
	} {
		d, _ := filled(t)
		must(t, d.FS().Remove(dir+"/"+missing))
		_, found, err := Verify(d.FS(), dir, 0, 35)
		if err != nil || len(found) != 1 || !strings.Contains(found[0].Cause, want) {
			t.Errorf("without %s: %v, %v", missing, found, err)
		}
	}
}

// worn is a disk some of whose pages cannot be read, until one is written over as a whole.
type worn struct {
	disk.FS
	bad map[int64]bool // pages of the file below
	of  string
}

type wornFile struct {
	disk.File
	w *worn
}

func (w *worn) Open(name string) (disk.File, error) {
	f, err := w.FS.Open(name)
	if err != nil || name != w.of {
		return f, err
	}
	return wornFile{f, w}, nil
}

func (f wornFile) ReadAt(b []byte, off int64) (int, error) {
	for page := off / disk.PageSize; page*disk.PageSize < off+int64(len(b)); page++ {
		if f.w.bad[page] {
			n, _ := f.File.ReadAt(b[:max(0, page*disk.PageSize-off)], off)
			return n, disk.ErrUnreadable
		}
	}
	return f.File.ReadAt(b, off)
}

func (f wornFile) WriteAt(b []byte, off int64) (int, error) {
	end := off + int64(len(b))
	for page := off / disk.PageSize; page*disk.PageSize < end; page++ {
		if f.w.bad[page] && (off > page*disk.PageSize || end < (page+1)*disk.PageSize) {
			return 0, disk.ErrUnreadable
		}
	}
	for page := range f.w.bad {
		if off <= page*disk.PageSize && (page+1)*disk.PageSize <= end {
			delete(f.w.bad, page)
		}
	}
	return f.File.WriteAt(b, off)
}

// TestABadSectorIsMended: what the disk cannot read is damage, which Verify sees and reads
// tell of, and repairs write over it: batches that share a page with others, larger ones,
// and the index.
func TestABadSectorIsMended(t *testing.T) {
	d := simdisk.New()
	s, err := open(d.FS(), dir, 0, 0, 300, nil)
	must(t, err)
	of := func(o model.Offset) batch.View { return make1(o, at(o), 1, []int{20, 900, 9000}[o%3]) }
	for o := model.Offset(0); o < 24; o++ {
		must(t, s.Append(of(o)))
		if o == 19 {
			must(t, s.Roll(o+1))
		}
	}
	must(t, s.Sync())
	for _, name := range []string{dir + "/00000000000000000000.segment", dir + "/00000000000000000020.active"} {
		want := contents(t, d)[name]
		for page := range (int64(len(want)) + disk.PageSize - 1) / disk.PageSize {
			w := &worn{FS: d.Clone().FS(), of: name, bad: map[int64]bool{page: true, page + 1: true}}
			_, found, err := Verify(w, dir, 0, 24)
			must(t, err)
			if len(found) == 0 {
				t.Fatalf("page %d of %s: not seen", page, name)
			}
			s, err := open(w, dir, 0, 24, 300, nil)
			var damage *Damaged
			if errors.As(err, &damage) && damage.File == name {
				continue // what says where batches are was lost, too
			}
			must(t, err)
			for o, repaired := model.Offset(0), 0; o < 24; {
				run, err := s.Read(o, 1)
				switch {
				case errors.As(err, &damage) && repaired < 24:
					must(t, s.Repair(of(damage.Offset)))
					repaired++
				case err != nil || !bytes.Equal(run, of(o)):
					t.Fatalf("page %d of %s: offset %d after %d repairs: %v", page, name, o, repaired, err)
				default:
					o++
				}
			}
			must(t, s.Sync())
			must(t, s.Close())
			h, err := w.FS.Open(name)
			must(t, err)
			got := make([]byte, len(want))
			_, err = h.ReadAt(got, 0)
			must(t, err)
			delete(w.bad, (int64(len(want))+disk.PageSize-1)/disk.PageSize) // behind the file
			if size, _ := h.Size(); len(w.bad) > 0 || !bytes.Equal(got, want) || size != int64(len(want)) {
				t.Fatalf("page %d of %s: the file is not what it was; %v cannot be read", page, name, w.bad)
			}
		}
	}
}
