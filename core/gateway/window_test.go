package gateway

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestPullOfABacklogReadsWhatItDelivers(t *testing.T) {
	for _, local := range []bool{true, false} {
		for _, hotBytes := range []int{0, 1} {
			r := newPullRig(mixedMessages, 3, hotBytes, local, model.ModeOrdered)
			for _, count := range []uint32{1, 10, 100} {
				if got := r.pull(count); got != int(count) || r.read != r.delivered || r.stored > 2*r.read+32<<10 {
					t.Errorf("local %v: %d of %d messages and %d bytes; read %d, from segments %d",
						local, got, count, r.delivered, r.read, r.stored)
				}
			}
		}
	}
}

func TestPullReadsFewPartitionsWithLargeBatches(t *testing.T) {
	r := newPullRig(logShape{batches: 1, perBatch: 1, payloads: []int{300_000}}, 32, 0, false, model.ModeOrdered)
	if got := r.pull(1000); got != 3 || r.reads != 3 {
		t.Errorf("%d reads for %d messages; want 3 of each", r.reads, got)
	}
}

func TestPullReadsShortPartitionsTogether(t *testing.T) {
	for local, windows := range map[bool]int{true: 1, false: 3} {
		r := newPullRig(logShape{batches: 2, perBatch: 1, payloads: []int{10}}, 64, 0, local, model.ModeOrdered)
		if got := r.pull(1000); got != 128 || r.trips != windows+2 {
			t.Errorf("local %v: %d messages in %d round trips", local, got, r.trips)
		}
	}
}

// A partition that responds sooner does not take the room of one that comes first in the grant.
func TestLargeMessageIsNotOvertaken(t *testing.T) {
	large := batch.Encode([]batch.Message{{Payload: make([]byte, 5000)}}, batch.Options{})
	for first, want := range []int{1, 1, 2} {
		f := newFake(t)
		f.request(1, &call.Pull{Subscription: "orders/audit", Member: "m", MaxBytes: 1000})
		var ranges []call.Range
		for i := range 3 {
			ranges = append(ranges, call.Range{Partition: model.Partition((first + i) % 3)})
		}
		f.grant(false, ranges...)
		reads := f.reads(3)
		f.answer(reads[0], wholeLog(1))
		f.answer(reads[2], wholeLog(1))
		f.answer(reads[1], &call.ReadResult{Run: large, Next: 1, HighWatermark: 1})
		if got := f.delivery().Ranges; len(got) != want || got[0].Partition != ranges[0].Partition {
			t.Errorf("a grant that starts at partition %d delivers %v", first, got)
		}
	}
}

func TestFenceAsksEachPartitionOnce(t *testing.T) {
	f := newFake(t)
	f.request(1, &call.OpenProducerCall{Name: "p", Fence: true, Topic: "orders",
		Partitions: make([]model.Partition, 1000)})
	if f.answer(f.next(), &call.ProducerOpened{ID: 1, Epoch: 1}); len(f.asks) != 1 {
		t.Fatalf("%d requests for one partition", len(f.asks))
	}
}
