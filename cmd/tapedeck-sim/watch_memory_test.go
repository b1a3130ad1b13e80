package main

import (
	"io"
	"runtime"
	"runtime/debug"
	"testing"
)

// garbageSink makes allocations escape to the heap.
var garbageSink []byte

func TestSweepLimitsItsGarbage(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(2 * sweepMemory))
	newWatch(io.Discard).end()
	if got := debug.SetMemoryLimit(-1); got >= sweepMemory {
		t.Errorf("the runtime keeps garbage up to %d bytes, but the sweep stops at %d", got, int64(sweepMemory))
	}
}

func TestGarbageStaysBelowTheLimit(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(1600))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	live := make([]byte, 64<<20)
	runtime.GC()
	limit := 4 * heldMemory()
	collectBelow(int64(limit))
	for range 2 * limit >> 20 {
		garbageSink = make([]byte, 1<<20)
		if held := heldMemory(); held > limit {
			t.Fatalf("the heap has %d bytes, and the limit is %d", held, limit)
		}
	}
	runtime.KeepAlive(live)
}
