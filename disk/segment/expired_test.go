package segment

import "testing"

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
