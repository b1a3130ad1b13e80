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
	for _, id := range m.state.IDs() {
		sub, saved := m.state.Subscription(id), call.SavedCursors{ID: id}
		for p := range sub.Partitions() {
			saved.Cursors = append(saved.Cursors, sub.Partitions()[p].Cursor())
			for _, x := range sub.Partitions()[p].Acked() {
				saved.Acked = append(saved.Acked, call.Range{Partition: model.Partition(p), From: x.From, To: x.To})
			}
		}
		for _, k := range sub.Kept() {
			saved.Snapshots = append(saved.Snapshots, k.Saved())
		}
		all.Cursors = append(all.Cursors, saved)
	}
	if m.groups.Backup(&all); all.Cursors == nil && all.Groups == nil && !all.Imported {
		return nil
	}
	return wire.Encode(&all)
}
