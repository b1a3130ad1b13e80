package segment

import (
	"errors"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

func TestAppendedGapsSurviveACrashAndAreRestored(t *testing.T) {
	for _, gap := range [][2]model.Offset{{0, 4}, {7, 8}, {10, 20}, {31, 35}} {
		for _, crashes := range []bool{false, true} {
			d, s := storeWithGap(t, gap[0], gap[1])
			if crashes {
				d.Crash(simdisk.CrashMode{}, nil)
				var err error
				s, err = Recover(d.FS(), dir, 0, 35, nil, nil)
				must(t, err)
			}
			for o := range model.Offset(35) {
				_, err := s.Read(o, 1)
				damage, isDamaged := errors.AsType[*Damaged](err)
				isInGap := gap[0] <= o && o < gap[1]
				if (err != nil) != isInGap || isDamaged != isInGap || (isDamaged && damage.End != gap[1]) {
					t.Fatalf("gap %v, crash %v: offset %d: %+v", gap, crashes, o, err)
				}
			}
			scrubAndRestore(t, s, 0)
			must(t, s.Sync())
			if n, found, err := Verify(d.FS(), dir, 0, 35); n != 35 || found != nil || err != nil {
				t.Errorf("gap %v, crash %v: %d batches, %v, %v", gap, crashes, n, found, err)
			}
		}
	}
}

func storeWithGap(t *testing.T, from, to model.Offset) (*simdisk.Disk, *Store) {
	d := simdisk.New()
	s, err := Open(d.FS(), dir, 0, 0, nil)
	must(t, err)
	for s.End() < 35 {
		if o := s.End(); o == from {
			must(t, s.AppendMissing(to))
		} else {
			must(t, s.Append(make1(o, at(o), 1, 20)))
		}
	}
	must(t, s.Sync())
	return d, s
}
