package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Event is what goes into a Shard. The host hands events over one at a time,
// each with the instant at which it was taken up.
type Event interface{ event() }

type (
	// Start is the first event, once: what the host found on disk.
	Start struct{ Recovered Recovered }
	// Tick says only that time has passed; asked for by Wake. What arrived in the last
	// Behind may still wait to be handed over: until then nobody is taken for silent.
	Tick struct{ Behind time.Duration }
	// Packet came from a peer; Data is the shard's from then on.
	Packet struct {
		From model.NodeID
		Data []byte
	}
	// VerifiedPacket is a Packet whose checksum the host has verified and removed with
	// wire.Unseal, so that the shard does not spend its time on that.
	VerifiedPacket Packet
	// PeerDown says that a peer's stream was lost: packets may be.
	PeerDown struct{ Peer model.NodeID }
	// JournalDone says that every record up to and with Upto is durable.
	JournalDone struct{ Upto uint64 }
	// SegmentDone answers SegmentSync: all appended before it is durable.
	SegmentDone struct {
		ID  uint64
		Err *model.Error
	}
	// CheckpointDone says that the checkpoint is durable, or why not.
	CheckpointDone struct {
		ID  uint64
		Err *model.Error
	}
	// Stopping says that the node is about to stop: it hands over what it leads. The host
	// waits for Shard.HandedOver, HandOverTime at most, and then for the backup, FinalBackupTime at most.
	Stopping struct{}
	// KeysReleased says that the node's share consumers hold no more records of some partitions that other nodes lead.
	// Kafka's clients may now be sent to those.
	KeysReleased struct{ Leaders []call.PartitionLeader }
	// DiskSpace reports free bytes, as measured after the previous report was handled, and
	// the bytes that wait to be written to segments.
	DiskSpace struct{ Free, Queued uint64 }
	// SegmentsBehind says that more than Limits.SegmentQueueBytes wait to be written
	// to segments, or that it is less than half of that again. With OnlyBulk, that is not
	// true of the batches below BulkBytes alone, so those are still accepted.
	SegmentsBehind struct{ Behind, OnlyBulk bool }
	// ReadDone answers Read and ReadAt with a run of checked batches.
	ReadDone struct {
		ID   uint64
		Data []byte
		Err  *model.Error
		// Damage says what is damaged, if that is what Err is about.
		Damage *SegmentDamage
	}
	// RepairDone answers SegmentRepair.
	RepairDone struct {
		Group model.GroupID
		Err   *model.Error
		// Damage is what the file still lacks, if that is what Err is about. The next repair begins there.
		Damage *SegmentDamage
	}
	// SegmentDamaged follows Start for each range that recovery found missing, and follows SegmentMissing.
	SegmentDamaged struct {
		Group  model.GroupID
		Damage SegmentDamage
	}
	// ComputeDone answers Compute.
	ComputeDone struct{ ID uint64 }
	// Request is a client's; answered by one Reply with the same ID, unless
	// cancelled. Deadline is on this node's clock.
	Request struct {
		ID        uint64
		Principal string
		Call      call.Client
		Deadline  model.Mono
	}
	// Cancel says that nobody waits for the request's reply any more.
	Cancel struct{ ID uint64 }
)

func (Start) event()          {}
func (Tick) event()           {}
func (Packet) event()         {}
func (VerifiedPacket) event() {}
func (PeerDown) event()       {}
func (JournalDone) event()    {}
func (SegmentDone) event()    {}
func (CheckpointDone) event() {}
func (Stopping) event()       {}
func (KeysReleased) event()   {}
func (DiskSpace) event()      {}
func (SegmentsBehind) event() {}
func (ReadDone) event()       {}
func (RepairDone) event()     {}
func (SegmentDamaged) event() {}
func (ComputeDone) event()    {}
func (Request) event()        {}
func (Cancel) event()         {}

// SegmentDamage is a range of stored batches that cannot be read.
type SegmentDamage struct {
	Offset   model.Offset // the first batch's first
	File     string
	Position int64 // byte in File at which the batch begins
	Cause    string
	End      model.Offset // the next offset that may be readable
	Denied   bool         // the node may not open the file, which can be intact
}

// Recovered is a data folder's content after recovery.
type Recovered struct {
	// Incarnation is this run's; its boot counter is already durable.
	Incarnation model.Incarnation
	// Checkpoint is the state last named by the manifest; nil: none yet.
	Checkpoint []byte
	// Generation is the journal's newest.
	Generation uint64
	// Sequence is that of the journal's last record, over all starts.
	Sequence uint64
	// Records are the journal's, in order, from the checkpoint's generation on.
	Records []JournalRecord
	// Loaded is what Load made of the above; Start loads by itself without it.
	Loaded *Loaded
	// Version is the last one that the host stored for a JournalAppend.
	Version compat.Directory
	// Scrub is the position of a recent SaveScrub; nil: none.
	Scrub []byte
	// Damage is the places of a recent SaveDamage; nil: none.
	Damage []byte
	// LostNodes is set at one start only, if an operator has told the node to recover the metadata without them.
	LostNodes []model.NodeID
}

// RecordType says what a journal record is about.
type RecordType uint8

// Record types. Numbers are part of the journal's format.
const (
	RecordReady     RecordType = 1 // one Ready of one group: hard state, snapshot, entries
	RecordGroup     RecordType = 2 // a group's replica was created here
	RecordDrop      RecordType = 3 // a group's replica was removed here
	RecordBootstrap RecordType = 4 // the cluster's founding, as this node took part in it
	RecordBase      RecordType = 5 // first record of a group in a generation: its state at the checkpoint's barrier
	RecordMark      RecordType = 6 // sync mark: nothing but a witness of durability
	RecordReset     RecordType = 7 // the partition's store is being emptied; it begins anew at offset Index
	RecordLives     RecordType = 8 // what is known of the other nodes' data folders
	RecordPart      RecordType = 9 // a part of a large record, from cluster version 5
)

// JournalRecord is one atomic write of one group.
type JournalRecord struct {
	Type        RecordType
	Group       model.GroupID
	Index, Term uint64 // of the last entry in it, for people and checks
	Payload     wire.Pieces
}

// Effect is what a Shard asks of its host. The host may carry each out as soon
// as it sees it; lanes order them: one FIFO for the journal, one per partition
// for segment writes, one per peer for sends; everything else is unordered.
type Effect interface{ effect() }

type (
	// Wake asks for a Tick at the given moment, after what has arrived until then. The
	// last one counts.
	Wake struct{ At model.Mono }
	// Send hands a packet to the transport.
	Send struct {
		To   model.NodeID
		Data wire.Pieces
		// Control packets, such as votes, should not wait behind the others.
		Control bool
		// Heartbeat marks the control packets that should not wait behind any others.
		Heartbeat bool
	}
	// JournalAppend adds a record. Sequences count from 1 per boot, without
	// gaps. Sync asks for JournalDone up to it; without it the record may wait
	// for the next one that does.
	JournalAppend struct {
		Sequence uint64
		Record   JournalRecord
		Sync     bool
		// Version must be durable before the record is written. It rarely changes.
		Version compat.Directory
	}
	// JournalRoll starts a generation; in the journal's FIFO.
	JournalRoll struct{ Generation uint64 }
	// SegmentAppend adds a stamped batch to a partition's active segment.
	SegmentAppend struct {
		Group model.GroupID
		Batch []byte
	}
	// SegmentRoll closes the active segment; the next begins at At.
	SegmentRoll struct {
		Group model.GroupID
		At    model.Offset
	}
	// SegmentDrop removes whole segments below Before.
	SegmentDrop struct {
		Group  model.GroupID
		Before model.Offset
	}
	// SegmentSync makes all earlier writes of one partition durable: SegmentDone.
	SegmentSync struct {
		ID    uint64
		Group model.GroupID
	}
	// SegmentMissing makes a store continue at To, without the batches before it: SegmentDamaged.
	SegmentMissing struct {
		Group model.GroupID
		To    model.Offset
	}
	// SegmentRepair puts a run of batches from another copy in the place of the damaged
	// ones from Offset on: RepairDone. With an empty run it examines the file again.
	SegmentRepair struct {
		Group  model.GroupID
		Batch  []byte
		Offset model.Offset
	}
	// SaveScrub asks the host to keep the scrub's position for the next start. It may get lost.
	SaveScrub struct{ Position []byte }
	// SegmentReset empties a partition's store; the next append begins at At.
	// Remove deletes it altogether.
	SegmentReset struct {
		Group  model.GroupID
		At     model.Offset
		Remove bool
	}
	// Checkpoint: once the journal's generation Generation is durable, and every
	// segment write emitted before this effect is, too, write the manifest with
	// State; then older generations go.
	Checkpoint struct {
		ID         uint64
		Generation uint64
		State      []byte
		Segments   []SegmentMark
		Pieces     wire.Pieces // in place of State, with Config.CheckpointInPieces
	}
	// Read asks for stored batches from Offset on; ReadDone.
	Read struct {
		ID       uint64
		Group    model.GroupID
		Offset   model.Offset
		MaxBytes int
		// Scrub asks for the files as a restart would find them, not as they were opened.
		Scrub bool
	}
	// ReadAt asks for the first stored batch with an append time of at least At.
	ReadAt struct {
		ID    uint64
		Group model.GroupID
		At    model.Wall
	}
	// Compute asks the host to call Run on another thread and then to step ComputeDone.
	// Run touches no state of the shard. At most Config.Workers are outstanding.
	Compute struct {
		ID  uint64
		Run func()
	}
	// Peer says where a node is: one that joined, or whose address changed; without
	// an address, that it need not be looked for any more.
	Peer struct{ Node model.Node }
	// Refuse says that this folder must never be used again, and why: the host
	// makes that durable and stops the node.
	Refuse struct{ Cause string }
	// Note is something an operator should know; for the log.
	Note struct {
		Text  string
		Level NoteLevel
	}
	// Reply answers a Request; Err != nil wins.
	Reply struct {
		ID     uint64
		Result call.ClientResult
		Err    *model.Error
	}
)

// NoteLevel is the severity of a Note.
type NoteLevel int8

// Levels of notes.
const (
	NoteInfo  NoteLevel = iota - 1 // an expected change, or a recovery
	NoteWarn                       // a fault that the cluster tolerates
	NoteError                      // a fault that needs an operator
)

// SegmentMark is what a checkpoint says of a partition's files: recovery cuts
// them back to End and the journal brings the rest again.
type SegmentMark struct {
	Group      model.GroupID
	Start, End model.Offset
}

func (Wake) effect()           {}
func (Send) effect()           {}
func (JournalAppend) effect()  {}
func (JournalRoll) effect()    {}
func (SegmentAppend) effect()  {}
func (SegmentRoll) effect()    {}
func (SegmentDrop) effect()    {}
func (SegmentSync) effect()    {}
func (SegmentReset) effect()   {}
func (SegmentRepair) effect()  {}
func (SegmentMissing) effect() {}
func (SaveScrub) effect()      {}
func (Checkpoint) effect()     {}
func (Read) effect()           {}
func (ReadAt) effect()         {}
func (Compute) effect()        {}
func (Reply) effect()          {}
func (Note) effect()           {}
func (Refuse) effect()         {}
func (Peer) effect()           {}
