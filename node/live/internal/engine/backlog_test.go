package engine

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestReadsYieldOnlyToAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reported time.Duration
		p := NewDeletionPacer(1, func(d time.Duration) { reported += d })
		// read returns the time for 128 MiB, with an append of the given size before each MiB.
		read := func(appended int) time.Duration {
			time.Sleep(time.Minute)
			start := time.Now()
			for range 128 {
				if appended > 0 {
					p.noteAppend(appended)
				}
				p.wait(&p.nextRead, 1<<20)
			}
			return time.Since(start)
		}
		if took := read(1); took < 950*time.Millisecond || took > time.Second || reported != took {
			t.Errorf("beside a trickle of appends: took %v, reported %v", took, reported)
		}
		if took := read(0); took != 0 {
			t.Errorf("without appends: took %v", took)
		}
		if took := read(1 << 20 / catchUp); took != 0 {
			t.Errorf("within the allowance to catch up: took %v", took)
		}
		for range 1000 {
			start := time.Now()
			p.noteAppend(1)
			if p.wait(&p.nextRead, 1<<30); time.Since(start) > maxDelay {
				t.Fatalf("a read waited %v", time.Since(start))
			}
		}
	})
}
