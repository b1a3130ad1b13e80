package segment

import (
	"testing"

	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// A new leader's batch can replace uncommitted ones. It must go through the journal, because the
// batches that bypass it have to stay in offset order.
func TestStraightRefusesOverlappingBatch(t *testing.T) {
	s, err := Open(simdisk.New().FS(), dir, 0, 0, nil)
	must(t, err)
	if _, ok, err := s.Straight(make1(0, 1, 3, 100), 1, Rule{}); err != nil || !ok {
		t.Fatalf("first batch: written=%t, %v", ok, err)
	}
	if place, ok, err := s.Straight(make1(2, 2, 1, 100), 1, Rule{}); err != nil || ok {
		t.Fatalf("overlapping batch: written=%t to file %d, %v", ok, place.File, err)
	}
	must(t, s.Close())
}
