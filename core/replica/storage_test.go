package replica

import (
	"runtime"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// The node's cache budget bounds the windows of all groups, so their estimate must hold for small entries too.
func TestTheWindowEstimatesItsHeap(t *testing.T) {
	const count = 50_000
	for _, size := range []int{16, 64, 256} {
		before := liveHeap()
		var w window
		w.reset(0, 0)
		for index := uint64(1); index <= count; index++ {
			w.append([]*pb.Entry{newEntry(pb.EntryNormal, 1, index, make([]byte, size))})
		}
		w.kept = w.bytes
		used := liveHeap() - before
		estimate := w.appliedHeap(count)
		if ratio := float64(estimate) / float64(used); ratio < 0.9 || ratio > 1.1 {
			t.Errorf("entries of %d bytes take %d bytes each, and count as %d", size, used/count, estimate/count)
		}
	}
}
