package core

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A timer fires once. Without a new one, the node would send no heartbeats until its next event.
func TestWorkThatATickMakesDueAtOnceGetsAnotherTick(t *testing.T) {
	r := newRig(t, 1, Limits{})
	r.startAll()
	r.run(time.Second)
	n := r.nodes["n1"]
	r.now, n.wake = n.wake, model.Never
	n.s.ownCalls.askDone = append(n.s.ownCalls.askDone, groupAsk{then: func(call.Response, *model.Error) {
		n.s.byGroup[model.MetaGroup].Wake(r.now)
	}})
	n.step(Tick{})
	if n.wake != r.now {
		t.Fatalf("the next tick is at %d; want %d", n.wake, r.now)
	}
}

func TestTimersDoNotAllocateWhileNothingIsDue(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.run(time.Second)
	s := r.nodes["n1"].s
	allocations := testing.AllocsPerRun(20, func() {
		s.tick()
		s.wake()
	})
	if allocations > 0 {
		t.Errorf("an idle tick and wake allocate %v times", allocations)
	}
}
