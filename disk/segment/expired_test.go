package segment

import (
	"bytes"
	"errors"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

func TestCorruptExpiredBatchDoesNotHideLaterOnes(t *testing.T) {
	size := int64(len(make1(0, 0, 1, 20)))
	for _, position := range []int64{0, 36, size - 1} { // stamp, size and payload of the first batch
		d, s := filled(t)
		file := s.path(s.parts[0])
		must(t, d.FlipBit(file, 8*position))
		if _, err := s.Read(1, 1); (err == nil) != (position == size-1) {
			t.Fatalf("only an intact header shows where the next batch begins; byte %d: %v", position, err)
		}
		s.SetLogStart(1)
		must(t, d.FlipBit(file, 8*(3*size-1)))
		must(t, s.Repair(make1(2, at(2), 1, 20)))
		byOffset, err := s.Read(1, int(2*size))
		must(t, err)
		byTime, err := s.ReadAt(0)
		must(t, err)
		if bases(t, byOffset) != "1 2" || bases(t, byTime) != "1" {
			t.Errorf("read %q by offset and %q by time", bases(t, byOffset), bases(t, byTime))
		}
		if _, err := s.Read(0, 1); err == nil {
			t.Error("a read of the corrupt batch succeeded")
		}
	}
}

func TestABadSectorAtTheLogStartIsRepairedWithoutTheExpiredBatches(t *testing.T) {
	const batches, indexSpacing = 20, 2 * disk.PageSize
	var stored [][]byte
	for o := range model.Offset(batches) {
		stored = append(stored, make1(o, at(o), 1, 900))
	}
	pages := int64(batches*len(stored[0])) / disk.PageSize
	for start := range model.Offset(batches) {
		for page := range pages + 1 {
			d := simdisk.New()
			s, err := open(d.FS(), dir, 0, 0, indexSpacing, nil)
			must(t, err)
			for _, b := range stored {
				must(t, s.Append(b))
			}
			must(t, s.Roll(batches))
			must(t, s.Sync())
			s.SetLogStart(start)
			must(t, d.MakeUnreadable(s.path(s.parts[0]), page*disk.PageSize))
			for o := start; o < batches; o++ {
				run, err := s.Read(o, 1)
				if damage, ok := errors.AsType[*Damaged](err); ok {
					from := max(damage.Offset, start)
					must(t, s.Restore(from, bytes.Join(stored[from:], nil)))
					run, err = s.Read(o, 1)
				}
				if err != nil || !bytes.Equal(run, stored[o]) {
					t.Fatalf("log start %d, page %d: offset %d has %d bytes: %v", start, page, o, len(run), err)
				}
			}
		}
	}
}
