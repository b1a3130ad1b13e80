package subscription

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/consumergroup"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// lostGenerations is how many generations of a subscription one round of recovery skips.
const lostGenerations = 1 << 20

// Recover makes a copy of a survivor's machine the start of a new history. manifest is a backup that is newer than
// the machine, or nil. recoveries is at least the number of recoveries so far, including any that the machine has
// missed.
func Recover(m *Machine, h group.Host, manifest []byte, recoveries uint64) error {
	s := &m.state
	var saved call.CoordinatorBackup
	if manifest != nil {
		if err := wire.Decode(manifest, &saved); err != nil {
			return fmt.Errorf("decode the manifest: %w", err)
		}
	}
	if s.clock.Time == 0 {
		s.clock.Move(h.Wall(), false) // or the subscriptions below would seem unused since 1970
	}
	for _, def := range h.Catalog().Subscriptions() {
		if def.Coordinator == m.config.Group {
			initFrom(h, def).apply(s)
			(&growCommand{id: def.ID, partitions: uint32(partitionsOf(h, def))}).apply(s)
		}
	}
	for _, cursors := range saved.Cursors {
		if sub := s.subscriptions[cursors.ID]; sub != nil {
			cursors.Cursors = cursors.Cursors[:min(len(cursors.Cursors), len(sub.partitions))]
			sub.kept = nil
			(&importCommand{cursors}).load(s, sub)
		}
	}
	for _, id := range s.ids() {
		sub := s.subscriptions[id]
		// Consumers that store their offsets use the generation as a fencing token, so it must not fall.
		sub.generation = max(sub.generation+lostGenerations, model.Generation(recoveries*lostGenerations))
		for p := range sub.partitions {
			// Lost dead letters have used later sequences, so their topic would take new ones for repetitions.
			sub.partitions[p].letters = letters{}
			if !sub.shared() {
				// The cursor may have fallen. Without a fence, a consumer would take its messages for repetitions.
				sub.partitions[p].fence = sub.generation
			}
		}
	}
	consumergroup.Recover(m.groups, saved.Groups, h.Wall(), h.Catalog().Version())
	return nil
}

// LogTime returns the time of a coordinator's last change, or 0.
func LogTime(m *Machine) model.Wall { return max(m.state.clock.Time, consumergroup.LogTime(m.groups)) }
