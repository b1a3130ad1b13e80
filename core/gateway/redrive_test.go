package gateway

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// partitionAsks answers the calls to the metadata group, and returns the others.
func (f *fake) partitionAsks() (others []try) {
	for len(f.asks) > 0 {
		if a := f.next(); a.group == model.MetaGroup {
			f.answer(a, &call.Done{MapVersion: f.version})
		} else {
			others = append(others, a)
		}
	}
	return others
}

func TestRedrivesWaitForASlot(t *testing.T) {
	f := newFake(t)
	f.g = New(Config{TryTimeout: time.Minute, LeaderWait: 5 * time.Second, MaxRequests: 8, MaxRedrives: 1}, f)
	for id := range uint64(4) {
		f.request(id, &call.Redrive{Topic: "orders"})
	}
	running := f.partitionAsks()
	if len(running) != 1 {
		t.Fatalf("%d redrives run at once", len(running))
	}

	f.g.Cancel(1)
	f.answer(running[0], &call.OpenOffsets{})
	f.result(0)
	if running = f.partitionAsks(); len(running) != 1 {
		t.Fatalf("%d redrives follow the first", len(running))
	}

	f.pass(5 * time.Second)
	_ = f.refused(3, model.ReasonThrottled)
	f.answer(running[0], &call.OpenOffsets{})
	f.result(2)
	f.idle()
}
