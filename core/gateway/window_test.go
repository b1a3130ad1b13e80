package gateway

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestPullReadsFewPartitionsWithLargeBatches(t *testing.T) {
	for _, c := range []struct{ payload, reads, delivered int }{{1e6, 8, 4}, {100, 64, 64}} {
		f := newFake(t)
		f.g.pulls.ReadBytes = 8 << 20
		granted := &call.Granted{Member: "m", Generation: 1}
		for p := range model.Partition(64) {
			f.topics[0].Partitions = append(f.topics[0].Partitions, model.FirstPartitionGroup)
			granted.Ranges = append(granted.Ranges, call.Range{Partition: p})
		}
		f.request(1, &call.Pull{Subscription: "orders/audit", Member: "m", MaxBytes: 4 << 20})
		f.answer(f.next(), granted)
		run := batch.Encode([]batch.Message{{Payload: make([]byte, c.payload)}}, batch.Options{})
		reads, a := 0, f.next()
		for ; a.group != coordinator; a = f.next() {
			reads++
			f.answer(a, &call.ReadResult{Run: run, Next: 1, HighWatermark: 1})
		}
		if delivered := len(a.req.(*call.Deliver).Ranges); reads != c.reads || delivered != c.delivered {
			t.Errorf("%d reads for %d messages; want %+v", reads, delivered, c)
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

func TestPullOfABacklogReadsLittleMoreThanItDelivers(t *testing.T) {
	f := newFake(t)
	granted := &call.Granted{Member: "m", Generation: 1}
	for p := range model.Partition(8) {
		f.topics[0].Partitions = append(f.topics[0].Partitions, model.FirstPartitionGroup)
		granted.Ranges = append(granted.Ranges, call.Range{Partition: p})
	}
	run := batch.Encode(make([]batch.Message, 2000), batch.Options{})
	for i, want := range []uint32{4 << 20, 1 << 20} { // the first pull has no estimate
		f.request(uint64(i+1), &call.Pull{Subscription: "orders/audit", Member: "m", MaxBytes: 4 << 20})
		f.answer(f.next(), granted)
		requested, a := uint32(0), f.next()
		for ; a.group != coordinator; a = f.next() {
			requested += a.req.(*call.Read).MaxBytes
			f.answer(a, &call.ReadResult{Run: run, Next: 2000, HighWatermark: 1e6})
		}
		if r := a.req.(*call.Deliver).Ranges; requested > want || len(r) != 1 || r[0].To != defaultMessages {
			t.Errorf("pull %d requested %d bytes and delivered %v", i+1, requested, r)
		}
	}
}
