package recovery

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// A compacted partition keeps its messages in the chunks of another raft group. The two can survive at different ages,
// so that the partition lists chunks which the other group does not have yet, or has deleted.

// describeCompaction returns what a replica would list after a recovery.
func describeCompaction(r Replica, own *call.ReplicaCopy) (c call.CompactedLog) {
	m, isPartition := r.Raft().Machine().(*partition.Machine)
	if !isPartition {
		return c
	}
	_, hasLeader := r.Raft().LeaderNode()
	if hasCommands := len(r.Raft().Unapplied()) > len(own.Tail); hasCommands && !hasLeader {
		if h, err := replay(r, &manifest{}); err == nil {
			m = h.machine.(*partition.Machine)
		}
	}
	chunks, start := m.Chunks()
	c.Start = start
	if len(chunks) == 0 {
		return c
	}
	c.End = m.CompactedEnd()
	c.FirstPosition = chunks[0].Position
	for i := range chunks {
		c.FirstPosition = min(c.FirstPosition, chunks[i].Position)
		c.EndPosition = max(c.EndPosition, chunks[i].Position+1)
	}
	return c
}

// lostChunks returns the compacted messages that the choices may lose.
func lostChunks(catalog call.Catalog, candidates map[model.GroupID][]candidate, choices []choice) []call.DamagedRange {
	chosen := make(map[model.GroupID]*choice, len(choices))
	for i := range choices {
		chosen[choices[i].loss.Group] = &choices[i]
	}
	logOf := func(g model.GroupID) call.CompactedLog {
		if c := chosen[g]; c != nil {
			return c.survivor.Compacted
		}
		if len(candidates[g]) == 0 {
			return call.CompactedLog{}
		}
		return slices.MaxFunc(candidates[g], compareLogs).Compacted
	}

	var lost []call.DamagedRange
	for _, g := range catalog.Groups() {
		chunkGroup, hasChunks := model.ChunkGroup(catalog, g.Topic, g.Partition)
		owner, holder := chosen[g.ID], chosen[chunkGroup]
		if !hasChunks || (owner == nil && holder == nil) {
			continue
		}
		index := logOf(g.ID)
		areMissing := holder != nil && index.EndPosition > holder.loss.Committed
		// A chunk is deleted only after the partition's backup has dropped it, and the recovery takes over that backup.
		followsBackup := owner != nil && owner.hasBackup
		areDeleted := index.FirstPosition < logOf(chunkGroup).Start && !followsBackup
		if index.End <= index.Start || (!areMissing && !areDeleted) {
			continue
		}
		r := call.DamagedRange{Group: g.ID, From: index.Start, To: index.End, CompactedPartition: nameOf(catalog, g)}
		if owner == nil {
			r.Group = chunkGroup
		}
		lost = append(lost, r)
	}
	return lost
}
