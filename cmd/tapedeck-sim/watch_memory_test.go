package main

import (
	"io"
	"math"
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

func TestOnlyReachableMemoryCountsAgainstTheLimit(t *testing.T) {
	// Without a collector, the test decides how much garbage there is.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	const size = 64 << 20
	reachable := make([]byte, size)
	runtime.GC()
	before := liveHeap()
	if before < size {
		t.Errorf("the live heap has %d bytes, but %d are reachable", before, size)
	}
	garbageSink = make([]byte, size)
	garbageSink = nil
	if after := liveHeap(); after >= before+size {
		t.Errorf("garbage raised the live heap from %d to %d bytes", before, after)
	}
	runtime.KeepAlive(reachable)
}
