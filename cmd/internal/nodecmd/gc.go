package nodecmd

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	minGCPercent, maxGCPercent = 50, 400
	// garbagePerScannedByte keeps the collector's work small compared with the work of
	// filling the memory that it frees.
	garbagePerScannedByte = 64
	minGarbageBytes       = 128 << 20
)

// gcPercent returns the GOGC value for a heap of liveBytes, of which scanBytes hold pointers.
// Cached messages cost a collection almost nothing, so they get little room for garbage.
func gcPercent(liveBytes, scanBytes uint64) int {
	percent := 100 * max(garbagePerScannedByte*scanBytes, minGarbageBytes) / max(liveBytes, 1)
	// Rounding makes changes rare. Each one stops the world.
	return int(min(max(percent/minGCPercent*minGCPercent, minGCPercent), maxGCPercent))
}

// tuneGC applies gcPercent now and after every collection. current is the value in effect, or 0.
func tuneGC(current int) {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}}
	metrics.Read(heap)
	next := gcPercent(heap[0].Value.Uint64(), heap[1].Value.Uint64())
	if next != current {
		debug.SetGCPercent(next)
	}
	runtime.AddCleanup(new([64]byte), tuneGC, next)
}
