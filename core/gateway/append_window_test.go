package gateway

import (
	"testing"
	"time"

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
	if f.idle(); len(f.g.largeAppends) > 0 {
		t.Error("the window retains finished appends")
	}

	f.leaders[model.FirstPartitionGroup] = "b"
	clear(f.g.leaders)
	send(6, 10, time.Minute)
	sent(10) // b does not respond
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
	if len(f.asks) > 0 || len(f.g.largeAppends) != 20 {
		t.Errorf("%d more appends were sent, and %d remain; want 0 and 20", len(f.asks), len(f.g.largeAppends))
	}
}
