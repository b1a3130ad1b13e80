package config

import "testing"

// With fewer segments, compaction would never start, and the run would fail for its options alone.
func TestACompactionLagGetsEnoughSegments(t *testing.T) {
	limited := 0
	for seed := range uint64(3000) {
		o := FromSeed(seed)
		if o.Load.MinLag == 0 || o.Limits.MaxSegments == 0 {
			continue
		}
		limited++
		if o.Limits.MaxSegments < 16 {
			t.Fatalf("seed %d has a compaction lag of %v and %d segments", seed, o.Load.MinLag, o.Limits.MaxSegments)
		}
	}
	if limited == 0 {
		t.Fatal("no seed has a compaction lag and a limit on segments")
	}
}
