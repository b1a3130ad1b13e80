package replica

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Raft counts an entry's size when it is proposed, so data that is added later would escape the limit.
func TestRaftCountsProposalsInFlight(t *testing.T) {
	const entryBytes = 32 << 10
	w := newWorld(t, 2)
	w.group.Kind, w.cfg.UncommittedBytes = model.GroupPartition, 8<<20
	w.start(1)
	w.start(2)
	p := w.elect(1)
	w.run(time.Second)
	for range w.cfg.InflightMessages {
		if !p.r.Propose(make([]byte, entryBytes)) {
			t.Fatal("the proposal was refused")
		}
		p.drain()
	}
	sent := 0
	for _, m := range w.sent {
		for _, e := range m.GetEntries() {
			sent += len(e.GetData())
		}
	}
	if sent != w.cfg.InflightBytes {
		t.Errorf("%d bytes are in flight, want the limit of %d", sent, w.cfg.InflightBytes)
	}
}
