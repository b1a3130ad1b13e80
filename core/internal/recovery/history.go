package recovery

import (
	"bytes"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// history is a replica's state with its log applied. It is the host of that copy of the machine, and keeps
// the batches for later.
type history struct {
	group.Offline
	replica Replica
	machine Machine

	lastIndex     uint64 // of the replica's log or the backup, whichever is higher
	backupIsNewer bool   // it has committed changes that the machine lacks
}

// The new history goes on by the node's clock and catalog.

func (h *history) Now() model.Mono       { return h.replica.Host().Now() }
func (h *history) Wall() model.Wall      { return h.replica.Host().Wall() }
func (h *history) WallTrusted() bool     { return h.replica.Host().WallTrusted() }
func (h *history) WallShared() bool      { return h.replica.Host().WallShared() }
func (h *history) Catalog() call.Catalog { return h.replica.Host().Catalog() }

// replay includes the entries that are not known to be committed, because a leader acknowledges an entry before its
// followers learn that. It leaves them out if the backup shows that a later leader has replaced them.
func replay(r Replica, saved *manifest) (*history, error) {
	h, err := committedState(r)
	if err != nil {
		return nil, err
	}
	own := describe(r)
	isPartition := r.Raft().Group().Kind == model.GroupPartition
	tail := r.Raft().Unapplied()
	if isPartition && !saved.agreesWithTail(&own) {
		tail = nil
	}

	// A manifest has no term. The log has the backup's entries if it leads to the same state.
	afterBackup := slices.IndexFunc(tail, func(e group.Entry) bool { return e.Index > saved.index })
	if afterBackup < 0 {
		afterBackup = len(tail)
	}
	h.apply(tail[:afterBackup])
	endsInTail := own.Applied < saved.index && saved.index <= own.LastIndex
	hasDiverged := endsInTail && !bytes.Equal(h.backupState(), saved.data)
	h.apply(tail[afterBackup:])
	// A partition's backup has only closed segments, so the later messages can still be the right ones.
	if hasDiverged && !isPartition {
		if h, err = committedState(r); err != nil {
			return nil, err
		}
	}
	h.backupIsNewer = hasDiverged || saved.index > own.LastIndex
	h.lastIndex = max(own.LastIndex, saved.index)
	return h, nil
}

func committedState(r Replica) (*history, error) {
	h := &history{replica: r, machine: r.NewMachine()}
	return h, h.machine.Restore(r.Raft().Machine().Snapshot())
}

func (h *history) apply(entries []group.Entry) {
	for _, e := range entries {
		h.machine.Apply(h, e)
	}
}

func (h *history) backupState() []byte {
	return h.machine.BackupState()
}

// agreesWithTail reports whether a partition's batches that are not known to be committed can follow its backup.
// Otherwise the backup has other messages at their offsets, or all of them.
func (m *manifest) agreesWithTail(own *call.ReplicaCopy) bool {
	if m.end <= own.Committed {
		return true
	}
	return slices.ContainsFunc(own.Tail, func(b call.BatchEnd) bool {
		isSameTime := m.lastAppend == 0 || b.AppendTime == m.lastAppend
		return b.Next == m.end && isSameTime
	})
}

// index returns the raft index of the new history's first snapshot.
func (h *history) index() uint64 { return h.lastIndex + lostIndexes }

func (h *history) install(term uint64, learners []model.ReplicaID) {
	snapshot := h.replica.Raft().ForcedSnapshot(h.index(), term, h.machine.Snapshot(), learners)
	h.replica.Install(snapshot, h.machine, h.Batches)
}
