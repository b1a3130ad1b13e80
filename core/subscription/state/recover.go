package state

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// lostGenerations is how many generations of a subscription one round of recovery skips.
const lostGenerations = 1 << 20

// Recover makes a copy of a survivor's state the start of a new history, without an entry. known has the
// subscriptions in the catalog, and saved the cursors of a newer backup. recoveries is at least the number of
// recoveries so far.
func (s *State) Recover(now model.Wall, known []*InitCommand, saved []call.SavedCursors, recoveries uint64) {
	if s.clock.Time == 0 {
		s.clock.Move(now, false) // or the subscriptions below would seem unused since 1970
	}
	for _, c := range known {
		c.apply(s)
		(&GrowCommand{ID: c.ID, Partitions: uint32(len(c.Cursors))}).apply(s)
	}
	for _, cursors := range saved {
		if sub := s.subscriptions[cursors.ID]; sub != nil {
			cursors.Cursors = cursors.Cursors[:min(len(cursors.Cursors), len(sub.partitions))]
			sub.kept = nil
			(&ImportCommand{cursors}).load(s, sub)
		}
	}
	for _, id := range s.IDs() {
		sub := s.subscriptions[id]
		// Consumers that store their offsets use the generation as a fencing token, so it must not fall.
		sub.generation = max(sub.generation+lostGenerations, model.Generation(recoveries*lostGenerations))
		for p := range sub.partitions {
			// Lost dead letters have used later sequences, so their topic would take new ones for repetitions.
			sub.partitions[p].letters = Letters{}
			if !sub.Shared() {
				// The cursor may have fallen. Without a fence, a consumer would take its messages for repetitions.
				sub.partitions[p].fence = sub.generation
			}
		}
	}
}
