package workload

import (
	"fmt"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

func TestOnlyASteadyCompactionWithFewKeysGetsMoreTime(t *testing.T) {
	const liveness = time.Minute
	for _, c := range []struct {
		name           string
		keys           int
		stallAt, endAt time.Duration
		wantStuck      bool
	}{
		{"slow with few keys", 30, time.Hour, 6 * liveness, false},
		{"slow with all keys", 0, time.Hour, 6 * liveness, true},
		{"stalled with few keys", 30, 4 * liveness, 6 * liveness, true},
		{"endless with few keys", 30, time.Hour, time.Hour, true},
	} {
		o := config.Calm(1)
		o.Liveness = liveness
		o.Limits.CompactionKeys = c.keys
		w := world.New(o, world.View{})
		stuck := NewRunner(w).awaitCompaction(func() string {
			if w.Loop.Now >= c.endAt {
				return ""
			}
			return fmt.Sprint("compacted up to ", min(w.Loop.Now, c.stallAt))
		})
		w.CloseEngines()
		if isStuck := stuck != ""; isStuck != c.wantStuck {
			t.Errorf("%s: the wait ended at %s with %q, want stuck to be %t", c.name, w.Loop.Now, stuck, c.wantStuck)
		}
	}
}
