package nodecmd

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	minGCPercent, maxGCPercent = 50, 400
	// garbagePerScannedByte keeps the collector's work small compared with the work of
	// filling the memory that it frees.
	garbagePerScannedByte = 64
	minGarbageBytes       = 128 << 20
	// maxGCInterval keeps a node that allocates slowly from growing to five times its heap. A collection delays
	// requests on a busy machine, and one every few seconds doubles the p99 of small messages.
	maxGCInterval = 30 * time.Second
)

// gcPercent returns the GOGC value for a heap of liveBytes, of which scanBytes hold pointers.
// Cached messages cost a collection almost nothing, so they get little room for garbage.
func gcPercent(liveBytes, scanBytes, allocatedPerSecond uint64) int {
	garbage := max(garbagePerScannedByte*scanBytes, minGarbageBytes)
	percent := 100 * min(garbage, allocatedPerSecond*uint64(maxGCInterval/time.Second)) / max(liveBytes, 1)
	// Rounding makes changes rare. Each one stops the world.
	return int(min(max(percent/minGCPercent*minGCPercent, minGCPercent), maxGCPercent))
}

// tuneGC applies gcPercent now, after every collection, and when none has happened for maxGCInterval.
// It does not return.
func tuneGC() {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"},
		{Name: "/gc/heap/allocs:bytes"}}
	current, allocated, at := 0, uint64(0), time.Now()
	for {
		metrics.Read(heap)
		rate := float64(heap[2].Value.Uint64()-allocated) / max(time.Since(at), time.Millisecond).Seconds()
		allocated, at = heap[2].Value.Uint64(), time.Now()
		if next := gcPercent(heap[0].Value.Uint64(), heap[1].Value.Uint64(), uint64(rate)); next != current {
			debug.SetGCPercent(next)
			current = next
		}
		collected := make(chan struct{})
		runtime.AddCleanup(new([64]byte), func(c chan struct{}) { close(c) }, collected)
		select {
		case <-collected:
		case <-time.After(maxGCInterval):
		}
	}
}
