package replica

import (
	"testing"
	"time"
)

// Any delay before the next snapshot makes that one larger, so a slow replica might never catch up.
func TestSnapshotThatTheLogOutranIsFollowedByAnotherAtOnce(t *testing.T) {
	w := newWorld(t, 3)
	w.cfg.WindowEntries = 4
	for _, id := range w.ids {
		w.peers[id].crash()
		w.start(id)
	}
	leader := w.elect(1)
	w.peers[3].crash()
	w.fill(leader, 20)
	slow := w.start(3)
	slow.mayNot = true
	for waited := 0; len(slow.kept) == 0; waited++ {
		if waited == 1000 {
			t.Fatal("no snapshot arrived")
		}
		w.run(5 * time.Millisecond)
	}

	w.fill(leader, 20)
	slow.r.Install(slow.kept[0])
	slow.drain()
	w.run(3 * w.cfg.Heartbeat)
	if len(slow.kept) != 2 {
		t.Errorf("%d snapshots arrived, want a second one within three heartbeats", len(slow.kept))
	}
}
