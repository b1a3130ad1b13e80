package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// If one of two voters committed its own removal and stopped leading, its longer log could deny the other
// voter the vote that it needs. The leader therefore waits until leadership has moved.
func TestLeaderOfASmallGroupDoesNotRemoveItself(t *testing.T) {
	for name, c := range map[string]struct {
		voters int
		add    model.Replica
	}{
		"one of two is removed": {voters: 2},
		"the only one is moved": {voters: 1, add: model.Replica{ID: 2, Node: "b", Disk: 1, Joined: true}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, c.voters)
			old := w.elect(1)
			w.fill(old, 5)
			w.change(model.Change{Add: c.add, Remove: 1})
			if c.add.ID != 0 {
				w.start(2)
			}
			for range 40 {
				old.r.Carry(w.group.Change, false)
				old.drain()
				w.run(50 * time.Millisecond)
			}
			if voters := slices.Sorted(slices.Values(old.r.Voters())); !slices.Equal(voters, []uint64{1, 2}) {
				t.Fatalf("the voters are %v before leadership has moved, want both replicas", voters)
			}

			if !old.r.TransferTo(2) {
				t.Fatal("leadership cannot be transferred")
			}
			old.drain()
			w.run(time.Second)
			w.carry(ChangeDone)
			w.members([]uint64{2}, nil)
		})
	}
}
