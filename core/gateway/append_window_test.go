package gateway

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestLargeAppendsTakeTurns(t *testing.T) {
	f, data := newFake(t), make([]byte, 11<<20)
	send := func(id uint64, mib int, timeout time.Duration) {
		group := model.FirstPartitionGroup // the first three appends go to different partitions
		if id < 4 {
			group += model.GroupID(id - 1)
		}
		f.g.RequestGroup(id, group, &call.Append{Batch: data[:mib<<20+100]}, f.now.Add(timeout))
	}
	sent := func(mib int) try {
		t.Helper()
		a := f.next()
		if got := len(a.req.(*call.Append).Batch) >> 20; got != mib {
			t.Fatalf("sent %d MiB; want %d", got, mib)
		}
		return a
	}
	send(1, 10, time.Minute)
	send(2, 9, time.Minute)
	send(3, 1, time.Minute) // fits, but must not overtake
	send(4, 8, time.Second/2)
	send(5, 0, time.Minute)
	first := sent(10)
	f.answer(sent(0), &call.Appended{})
	if f.pass(time.Second / 2); len(f.asks) > 0 {
		t.Fatal("the window was exceeded")
	}
	if err := f.refused(4, model.ReasonThrottled); err.Code != model.ResourceExhausted {
		t.Errorf("an append that was never sent failed with %+v", *err)
	}
	f.answer(first, &call.Appended{})
	f.g.Tick()
	f.answer(sent(9), &call.Appended{})
	f.answer(sent(1), &call.Appended{})
	if f.idle(); f.g.window.size() > 0 {
		t.Error("the window retains finished appends")
	}

	f.leaders[model.FirstPartitionGroup] = "b"
	clear(f.g.leaders)
	send(6, 10, time.Minute)
	sent(10)
	f.frozen = "b"
	f.leaders[model.FirstPartitionGroup] = "c"
	send(7, 9, time.Minute)
	f.pass(2 * time.Second)
	sent(9)
}

func TestSlowPartitionLeavesRoomInWindow(t *testing.T) {
	f, data := newFake(t), make([]byte, 3<<20)
	send := func(id uint64, group model.GroupID) {
		f.g.RequestGroup(id, group, &call.Append{Batch: data}, f.now.Add(time.Minute))
	}
	for id := range uint64(20) {
		send(id+1, model.FirstPartitionGroup)
	}
	f.asks = nil // the partition does not respond
	for id := range uint64(5) {
		send(id+100, model.FirstPartitionGroup+1)
	}
	for range 5 {
		f.answer(f.next(), &call.Appended{})
		f.g.Tick()
	}
	if len(f.asks) > 0 || f.g.window.size() != 20 {
		t.Errorf("%d more appends were sent, and %d remain; want 0 and 20", len(f.asks), f.g.window.size())
	}
}

func (w *appendWindow) size() int { return len(w.started) + len(w.queued) }

func TestWindowKeepsIdempotentBatchesInSequence(t *testing.T) {
	const large, small = 900 << 10, 10
	f := newFake(t)
	f.g.cfg.AppendWindowBytes = 2 << 20 // one large batch per partition
	send := func(sequence model.Sequence, size int) {
		b := batch.Encode([]batch.Message{{Payload: make([]byte, size)}},
			batch.Options{Producer: 7, Epoch: 1, Sequence: sequence})
		f.g.RequestGroup(uint64(sequence)+1, model.FirstPartitionGroup, &call.Append{Batch: b}, f.now.Add(time.Minute))
	}
	sent := func(want model.Sequence) try {
		t.Helper()
		f.g.Tick()
		a := f.next()
		if got := batch.View(a.req.(*call.Append).Batch).Sequence(); got != want {
			t.Fatalf("sent sequence %d; want %d", got, want)
		}
		return a
	}
	send(1, large)
	send(0, large) // the window is full, but the partition waits for this batch
	second, first := sent(1), sent(0)
	send(3, large)
	send(4, small)
	send(2, large)
	if f.pass(time.Second / 2); len(f.asks) > 0 {
		t.Fatal("a batch overtook the queue")
	}
	f.answer(first, &call.Appended{})
	f.answer(second, &call.Appended{})
	f.answer(sent(2), &call.Appended{})
	fourth, fifth := sent(3), sent(4)
	f.answer(fourth, &call.Appended{})
	f.answer(fifth, &call.Appended{})
	if f.g.window.size() > 0 {
		t.Error("the window retains finished appends")
	}
}
