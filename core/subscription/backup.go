package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// SnapshotPieces implements group.Machine.
func (m *Machine) SnapshotPieces() wire.Pieces { return wire.Pieces{m.Snapshot()} }

// BackupState returns the coordinator's manifest, or nil if it has nothing to restore. Members,
// leases, delivery attempts and dead-letter producers are not part of it.
func (m *Machine) BackupState() []byte {
	var all call.CoordinatorBackup
	for _, id := range m.state.ids() {
		sub, saved := m.state.subscriptions[id], call.SavedCursors{ID: id}
		for p := range sub.partitions {
			saved.Cursors = append(saved.Cursors, sub.partitions[p].cursor)
			for _, x := range sub.partitions[p].acked {
				saved.Acked = append(saved.Acked, call.Range{Partition: model.Partition(p), From: x.from, To: x.to})
			}
		}
		for _, k := range sub.kept {
			saved.Snapshots = append(saved.Snapshots, call.SavedSnapshot{Name: k.name, Created: k.created, Cursors: k.cursors})
		}
		all.Cursors = append(all.Cursors, saved)
	}
	if m.groups.Backup(&all); all.Cursors == nil && all.Groups == nil && !all.Imported {
		return nil
	}
	return wire.Encode(&all)
}

// importCommand sets restored cursors. It raises the generation, so a repetition has no effect.
type importCommand struct{ call.SavedCursors }

func (*importCommand) kind() kind { return kindImport }

func (v *importCommand) apply(s *state) outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil {
		return outcome{err: gone(v.ID)}
	}
	if sub.generation != model.FirstGeneration(v.ID) {
		return outcome{generation: sub.generation}
	}
	return v.load(s, sub)
}

func (v *importCommand) load(s *state, sub *subscription) outcome {
	seek := &seekCommand{id: v.ID}
	for p, o := range v.Cursors {
		seek.to = append(seek.to, place{model.Partition(p), o})
	}
	out := seek.apply(s)
	for _, r := range v.Acked {
		if sub.inRange(r.Partition) == nil && r.From > sub.partitions[r.Partition].cursor {
			sub.partitions[r.Partition].acked.add(interval{r.From, r.To})
		}
	}
	for _, k := range v.Snapshots {
		if i, _ := sub.keptAt(k.Name); i == len(sub.kept) && len(k.Cursors) <= len(sub.partitions) {
			sub.kept = append(sub.kept, kept{name: k.Name, created: k.Created, cursors: k.Cursors})
		}
	}
	return out
}
