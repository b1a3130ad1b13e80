package config

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestClocksStayWithinTheSkewDuringASlowScrub(t *testing.T) {
	const longRun = 2 * time.Hour
	scrubs := 0
	for seed := range uint64(3000) {
		o := FromSeed(seed)
		if o.Limits.ScrubBytes == 0 {
			continue
		}
		scrubs++
		drift := longRun / 1_000_000 * time.Duration(o.Clock.MaxDrift)
		if skew := 2 * (o.Clock.MaxOffset + drift); skew > model.DefaultMaxSkew {
			t.Fatalf("seed %d: after %v, two clocks can differ by %v", seed, longRun, skew)
		}
	}
	if scrubs == 0 {
		t.Error("no seed has a slow scrub")
	}
}
