// Package group is the border between a raft group member and what it
// replicates. A Machine is one group's replicated state together with the
// leader's share of its work; the shard drives it and is its Host.
//
// Duties of a Machine:
//   - Apply is a function of state and entry only: never of Host's clock, of the
//     catalog or of this node's settings. What apply needs is in the entry; the
//     leader put it there. Equal entries give equal Snapshot bytes on each node.
//   - What a leader promises, it promises after apply: Reply from Apply.
//   - Between LeaderStart and LeaderStop the replica leads and has applied its
//     own term's first entry (the own-term gate). LeaderStart must rebuild all
//     leader-only memory from the applied state. LeaderStop must answer every
//     request it holds: with UNKNOWN_OUTCOME what was proposed, with NOT_LEADER
//     what was not. Handle may be called without leadership, too: what needs a
//     leader is then answered by NotLeader.
//   - It holds no goroutine and no clock, keeps its queues bounded (a full one
//     is a THROTTLED reply), and iterates maps only in sorted order.
package group

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Ref names a request waiting for its reply. Every Ref is replied to once; a
// second reply, or one after Cancel, is ignored.
type Ref uint64

// Entry is a committed raft entry that carries data.
type Entry struct {
	Index, Term uint64
	Data        []byte // must not be changed; may be kept
}

// Machine is a group's replicated state and its leader's work.
type Machine interface {
	Apply(h Host, e Entry)
	// Snapshot encodes the whole replicated state, deterministically.
	Snapshot() []byte
	// SnapshotPieces is Snapshot in pieces, which may share memory with the state.
	SnapshotPieces() wire.Pieces
	// Restore replaces the state by a snapshot's. Not called while leading.
	Restore(snapshot []byte) error

	LeaderStart(h Host)
	LeaderStop(h Host)
	// Handle takes a request; req's type is one of those its group kind serves.
	Handle(h Host, ref Ref, req call.Request)
	// Cancel forgets a waiting request: its caller is gone or its time is up.
	Cancel(h Host, ref Ref)
	// ReadIndexDone follows Host.ReadIndex once every entry committed at the
	// call is applied and this replica was still the leader.
	ReadIndexDone(h Host, ref Ref)
	// ReadDone follows Host.Read. data is a run of stamped batches laid end to
	// end, already checked; it may start before the offset asked for.
	ReadDone(h Host, id uint64, data []byte, err *model.Error)
	// CatalogChanged tells a leader that meta applied something.
	CatalogChanged(h Host)
	// Tick is called at or after the moment last asked for by Host.Wake.
	Tick(h Host)
}

// Asker is a Machine that asks other groups.
type Asker interface {
	Machine
	// AskDone follows Host.Ask, later, whether the replica still leads or not.
	AskDone(h Host, id uint64, resp call.Response, err *model.Error)
}

// Host is what a Machine may ask for. Calls take effect in order.
type Host interface {
	Now() model.Mono
	// Wall is this node's wall clock, without a step that it has not accepted yet.
	// WallTrusted is false during such a step, and while the clock differs from the
	// median of its peers' by more than the allowed skew.
	Wall() model.Wall
	WallTrusted() bool
	// WallShared says that there are others whose clocks this one was compared with.
	WallShared() bool
	// MedianWall is the median of the nodes' wall clocks, or 0 unless a wrong one can be outvoted.
	MedianWall() model.Wall
	// LastForwardStep returns the wall time at which the last forward step was accepted, or 0.
	LastForwardStep() model.Wall
	// Propose hands data to raft, which owns it from then on. False: dropped, nothing changed.
	Propose(data []byte) bool
	// ProposePair is Propose for two adjacent entries. It takes both or neither.
	ProposePair(first, second []byte) bool
	// Reply answers a request. err != nil wins over resp.
	Reply(ref Ref, resp call.Response, err *model.Error)
	// ReadIndex asks for a linearizable point; coalesced by the host. If leadership is
	// lost meanwhile, or the point not reached in time, the host replies NOT_LEADER to
	// ref by itself, and cancels it.
	ReadIndex(ref Ref)
	// Wake asks for Tick at the given moment; a later call replaces an earlier one. Never cancels.
	Wake(at model.Mono)
	// Ask asks another group by way of this node's gateway, which finds its leader
	// and repeats what may be repeated; AskDone with the same id follows.
	Ask(id uint64, g model.GroupID, req call.Request)
	// Rand is this node's seeded source.
	Rand() uint64
	Catalog() call.Catalog
	// NotLeader is the error that names the leader as far as it is known.
	NotLeader() *model.Error
	// Leading says whether this replica is between LeaderStart and LeaderStop.
	Leading() bool
	// Probe counts a point that is passed.
	Probe(p probe.Point)
	// Note logs a warning.
	Note(text string)
	// Info logs an expected change or a recovery, whereas Note logs a warning.
	Info(text string)
	// Submit runs a job outside the step.
	Submit(j *work.Job)
	// Exhausted reports whether the current step has used its budget.
	Exhausted() bool
	// Backlogged reports whether a flow should wait before it loads more input for jobs.
	Backlogged(f work.Flow) bool
	// Tier returns the node's access to the object store, or nil if it has none.
	Tier() *tier.Service
	// SegmentSkip makes the segments of an empty partition start at an offset.
	SegmentSkip(to model.Offset)
	// AskThen is Ask with a function for the response. It runs later, whether the replica still leads or not.
	AskThen(g model.GroupID, req call.Request, then func(call.Response, *model.Error))
	// ClusterTime returns the lower median of the nodes' clocks, and whether enough of them are known.
	ClusterTime() (model.Wall, bool)
	// Backup returns the progress of the backup of a group that this replica leads.
	Backup() BackupProgress
	// Compactions returns the count of the node's running compactions, which they maintain.
	Compactions() *int
	// Scheduling returns the node's limits for scheduled messages.
	Scheduling() *nodelimit.Scheduling
	// PartlyRead returns the node's cache of batches that are read in parts.
	PartlyRead() *nodelimit.PartlyRead
	// LocalLogStart returns the log start of this node's replica of a partition, or 0.
	LocalLogStart(g model.GroupID) model.Offset
	// ReserveDisk takes space for a command that carries batches, or says why they do not fit.
	ReserveDisk(batchBytes int) *model.Error
	// ReserveIDs takes room for new message IDs, or says why the node has none.
	ReserveIDs(count int) *model.Error

	// Partition groups only. Segment writes are FIFO per partition.
	SegmentAppend(batch []byte) // stamped; base must be the previous one's next
	SegmentRoll(at model.Offset)
	SegmentDrop(before model.Offset) // whole segments below it
	// Read fetches stored batches from offset (ReadDone with the same id), at
	// most about maxBytes but at least one batch.
	Read(id uint64, offset model.Offset, maxBytes int)
	// ReadAt fetches the first batch whose append time is at least at; empty
	// data when there is none in the stored segments.
	ReadAt(id uint64, at model.Wall)
}

// BackupProgress is what a restore would return of a group.
type BackupProgress struct {
	Covered, Applied uint64 // raft indexes
	End              model.Offset
}
