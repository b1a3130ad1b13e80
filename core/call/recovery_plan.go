package call

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file has the calls with which nodes plan a recovery.

// InspectNode asks a node for a NodeInspection.
type InspectNode struct {
	MapVersion uint64 // that the node must have applied
}

// NodeInspection is what a node knows that matters to a recovery.
type NodeInspection struct {
	Disk     model.DiskID
	Contacts []Contact
	Copies   []ReplicaCopy // all of its replicas
	Damaged  []DamagedRange
	// StoreProblem says why it cannot read the object store. It is empty if it can.
	StoreProblem string
	Recovers     bool // it was told to recover the metadata when it started, and is still trying
}

// Contact is a node's evidence that another one runs.
type Contact struct {
	Node    model.NodeID
	Address string
	Disk    model.DiskID // the data directory with which it was heard lately, or 0
	Empty   bool         // that directory belongs to no cluster
	// Sign says how its address responds if it was not heard, for example with a TLS error.
	Sign string
}

// ReplicaCopy describes a replica.
type ReplicaCopy struct {
	ReplicaState
	Applied uint64 // the raft index up to which it knows its log to be committed
	// A partition has the offsets from Start to LocalStart only in the object store.
	Start, LocalStart model.Offset
	Tail              []BatchEnd // a partition's batches from Committed to End
	Compacted         CompactedLog
}

// CompactedLog describes a partition with its whole raft log applied.
type CompactedLog struct {
	Start, End model.Offset // it starts at Start, and is compacted up to End
	// Its chunks are within [FirstPosition, EndPosition) of the partition that holds them.
	FirstPosition, EndPosition model.Offset
}

// BatchEnd identifies a batch among those that different leaders have appended at an offset.
type BatchEnd struct {
	Next       model.Offset
	AppendTime model.Wall
}

// DamagedRange is the offsets [From, To) that a replica cannot read.
type DamagedRange struct {
	Group    model.GroupID
	From, To model.Offset
	// CompactedPartition is set if these are the offsets of that partition whose chunks may be lost. Group is then the
	// partition or the holder of its chunks, whichever is recovered.
	CompactedPartition string
}

// LeadRecovery passes a RecoverCluster to the node with the newest metadata.
type LeadRecovery struct {
	Request      RecoverCluster
	MetadataOnly bool  // leave the partitions and coordinators to a later request
	Hops         uint8 // how many nodes have passed it on
	// Shown is the last plan that an operator got from those nodes, or nil.
	Shown *RecoveryPlan
}

// RecoveryPlan answers LeadRecovery.
type RecoveryPlan struct {
	Status RecoveryStatus
	Time   model.Wall
}

// Kind implements Request.
func (m *InspectNode) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *NodeInspection) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *LeadRecovery) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *RecoveryPlan) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *InspectNode) Code(c *wire.Codec) { wire.Uint(c, &m.MapVersion) }

// Code implements wire.Coder.
func (m *NodeInspection) Code(c *wire.Codec) {
	wire.Uint(c, &m.Disk)
	wire.Slice(c, &m.Contacts, codeContact)
	wire.Slice(c, &m.Copies, codeReplicaCopy)
	wire.Slice(c, &m.Damaged, codeDamagedRange)
	wire.String(c, &m.StoreProblem)
	c.Bool(&m.Recovers)
}

func codeContact(c *wire.Codec, v *Contact) {
	wire.String(c, &v.Node)
	wire.String(c, &v.Address)
	wire.Uint(c, &v.Disk)
	c.Bool(&v.Empty)
	wire.String(c, &v.Sign)
}

func codeReplicaCopy(c *wire.Codec, v *ReplicaCopy) {
	codeReplicaState(c, &v.ReplicaState)
	wire.Uint(c, &v.Applied)
	wire.Uint(c, &v.Start)
	wire.Uint(c, &v.LocalStart)
	wire.Slice(c, &v.Tail, func(c *wire.Codec, b *BatchEnd) {
		wire.Uint(c, &b.Next)
		wire.Int(c, &b.AppendTime)
	})
	wire.Uint(c, &v.Compacted.Start)
	wire.Uint(c, &v.Compacted.End)
	wire.Uint(c, &v.Compacted.FirstPosition)
	wire.Uint(c, &v.Compacted.EndPosition)
}

func codeDamagedRange(c *wire.Codec, v *DamagedRange) {
	wire.Uint(c, &v.Group)
	wire.Uint(c, &v.From)
	wire.Uint(c, &v.To)
	wire.String(c, &v.CompactedPartition)
}

// Code implements wire.Coder.
func (m *LeadRecovery) Code(c *wire.Codec) {
	m.Request.Code(c)
	c.Bool(&m.Request.WithoutStore)
	c.Bool(&m.MetadataOnly)
	wire.Uint(c, &m.Hops)
	hasPlan := m.Shown != nil
	c.Bool(&hasPlan)
	if !hasPlan {
		return
	}
	if c.Decoding {
		m.Shown = &RecoveryPlan{}
	}
	m.Shown.Code(c)
}

// Code implements wire.Coder.
func (m *RecoveryPlan) Code(c *wire.Codec) {
	s := &m.Status
	s.Code(c)
	c.Bool(&s.AccessSuspended)
	wire.Slice(c, &s.Survivors, wire.String[model.NodeID])
	wire.Slice(c, &s.Refused, wire.String[model.NodeID])
	wire.Slice(c, &s.Damaged, codeDamagedRange)
	wire.Int(c, &s.BackupTime)
	wire.Int(c, &m.Time)
}
