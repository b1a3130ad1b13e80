package engine

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
)

// A node that is late reads what has arrived before it lets timers run, and says how
// long ago it looked.
func TestWhatHasArrivedIsReadBeforeTimersRun(t *testing.T) {
	const packets = 50
	h := &testHost{events: make(chan core.Event, packets+2)}
	busy, free := make(chan bool), make(chan bool)
	h.work = func(env node.Env, ev core.Event) {
		if _, first := ev.(core.PeerDown); first {
			env.Wake(env.Now().Mono) // due from now on
			busy <- true
			<-free
		}
	}
	l := newLoop(h, nil, nil)
	go l.run()
	defer l.closeLanes()
	go l.event(core.PeerDown{}) // an idle loop runs the step, which blocks, on the caller's goroutine
	<-busy
	for range packets {
		l.deliver("n2", nil)
	}
	close(free)
	<-h.events
	for i := range packets {
		if _, ok := (<-h.events).(core.Packet); !ok {
			t.Fatalf("a timer ran while %d packets waited that had come before", packets-i)
		}
	}
	if tick, ok := (<-h.events).(core.Tick); !ok || tick.Behind < 0 || tick.Behind > time.Minute {
		t.Errorf("after the packets came %#v", tick)
	}
}

// The smallest packets fill the inbox, too: each takes more memory than its bytes.
func TestTheInboxIsBoundedWhateverIsInIt(t *testing.T) {
	l := newLoop(&testHost{}, nil, nil) // it never runs
	const most = MaxInboxPacketBytes / packetOverhead
	for range most + 100 {
		l.deliver(model.NodeID("n2"), nil)
	}
	if n := len(l.inbox.items); n != most || l.dropped.Load() != 100 {
		t.Errorf("%d packets wait and %d were dropped; %d may wait", n, l.dropped.Load(), most)
	}
}
