package call

import (
	"strings"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// RecoverCluster plans the recovery of the groups that have no quorum without the lost nodes, and with Confirm
// starts it. It needs no leader of the metadata, and is safe to repeat. Without nodes it only asks the metadata leader
// for the recorded losses.
type RecoverCluster struct {
	Lost    []model.NodeID
	Confirm bool
	// WithoutStore lets the recovery go on if the object store cannot be read. It travels only in a LeadRecovery.
	WithoutStore bool
}

func (m *RecoverCluster) client() *row { return rowOf(m) }

// RecoveryStatus answers RecoverCluster.
type RecoveryStatus struct {
	Planned  []Loss // that Confirm would start
	Recorded []Loss // since the last ClearLosses
	// AccessSuspended means that tokens and rules do not work until ConfirmAccess, or would not after Confirm.
	AccessSuspended bool

	// The rest describes a plan, and travels only in a RecoveryPlan.
	Survivors []model.NodeID // have reported their replicas, and are not named as lost
	Refused   []model.NodeID // are named as lost, and an earlier recovery has already refused their directories
	Damaged   []DamagedRange // of the planned partitions' survivors, where the backup cannot repair it
	// BackupTime is the time of the newest backup that has changes which no survivor has applied, or 0.
	BackupTime model.Wall
}

func recoveryStatusFields() tagged.Fields[any] {
	suspended := from(func(m *RecoveryStatus) *bool { return &m.AccessSuspended })
	return tagged.Of(tagged.Value(1, suspendedAccess, compat.V6, suspended, (*wire.Codec).Bool))
}

// The names of the losses of the metadata group.
const (
	MetadataLoss = "metadata"
	// AccessLoss has the time up to which tokens, rules and push settings are known to be current.
	AccessLoss = "access"
	// PushLossPrefix precedes a subscription that posts nothing until its URL is set again.
	PushLossPrefix = "push "
)

// Loss describes a group that continues, or would continue, from one replica.
type Loss struct {
	Group    model.GroupID
	Kind     model.GroupKind
	Name     string // "coordinator N", "TOPIC/PARTITION", or one of the names above
	Survivor model.NodeID
	// Replica is the surviving one. In a plan, 0 means that none has survived and that the node gets an empty one.
	Replica model.ReplicaID
	Empty   bool // no replica has survived
	// WithoutStore means that the group continues without its backup, and without the messages that were only there.
	WithoutStore bool

	// A partition keeps the offsets below End, and gives new messages those from ResumeAt on. Messages from
	// Committed on may be lost. A deposed leader can hold others in their place, up to End.
	Committed, End, ResumeAt model.Offset
	// LastTime is the time of the last message or change that is kept, or 0.
	LastTime model.Wall

	Started model.Wall // 0 in a plan
	Pending bool       // the group has no leader yet; only in a RecoveryStatus

	Term     uint64       // the first raft term of the new history
	Change   uint64       // the ID of the group's model.Change, which ends with the recovery
	Issued   model.Offset // the partition may have given out the offsets up to here, and some more
	Reported bool         // the survivor has set End, ResumeAt and LastTime
}

// RecoveryState is the catalog's record of recoveries.
type RecoveryState struct {
	Round     uint64         // rises with each lost disk and each choice of survivors
	Version   uint64         // of the catalog at the last DeclareLost; unlike Round, it cannot fall in a recovery
	LostDisks []model.DiskID // are refused for ever
	ResumedAt model.Offset   // the highest Loss.ResumeAt so far
	Losses    []Loss         // by group, and then by age
}

// RecoveredGroups counts the groups that have a loss. A warning about access is none.
func (m *RecoveryState) RecoveredGroups() (count int) {
	var counted model.GroupID
	for i := range m.Losses {
		loss := &m.Losses[i]
		isAboutAccess := loss.Kind == model.GroupMeta && loss.Name != MetadataLoss
		if !isAboutAccess && loss.Group != counted {
			counted = loss.Group
			count++
		}
	}
	return count
}

// ClearLosses is the metadata command that forgets the losses of finished recoveries.
type ClearLosses struct{}

// ConfirmAccess is the metadata command that ends the suspension of tokens and rules.
type ConfirmAccess struct{}

// InspectReplicas asks a node for a ReplicaReport. No node sends or serves it. It keeps its kind from reuse.
type InspectReplicas struct {
	Lost       []model.NodeID
	MapVersion uint64 // that the node must have applied
	Metadata   bool   // report only the replica of the metadata
}

// ReplicaReport describes a node's replicas of the groups that may lack a quorum.
type ReplicaReport struct {
	Disk     model.DiskID
	Heard    []model.DiskID // the data directories with which lost nodes were heard lately
	Recovers bool           // the node was told to recover the metadata, and has not finished
	Replicas []ReplicaState
}

// ReplicaState is one replica in a ReplicaReport.
type ReplicaState struct {
	Group   model.GroupID
	Replica model.ReplicaID
	Leads   bool

	Term, LastTerm, LastIndex uint64
	// Voters is the membership in force. During a change, OutgoingVoters must have a quorum too.
	Voters, OutgoingVoters []uint64

	Committed, End model.Offset // as in Loss
	LastTime       model.Wall
	Copying        bool // the segment files have messages beyond the log, until the node restarts
	Emptied        bool // the segment files were deleted in order to copy others
}

// DeclareLost is the metadata command that makes all nodes refuse data directories.
type DeclareLost struct{ Disks []model.DiskID }

// ChooseSurvivors is the metadata command that reduces groups to one replica. It has no effect in another round.
type ChooseSurvivors struct {
	Round  uint64
	Losses []Loss
}

// ReportSurvivors is the metadata command that completes pending losses.
type ReportSurvivors struct{ Losses []Loss }

// Kind implements Request.
func (m *RecoverCluster) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *RecoveryStatus) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *ClearLosses) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *ConfirmAccess) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *InspectReplicas) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *ReplicaReport) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *DeclareLost) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *ChooseSurvivors) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *ReportSurvivors) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *RecoverCluster) Code(c *wire.Codec) {
	wire.Slice(c, &m.Lost, wire.String[model.NodeID])
	c.Bool(&m.Confirm)
}

// Code implements wire.Coder.
func (m *RecoveryStatus) Code(c *wire.Codec) {
	wire.Slice(c, &m.Planned, codeLoss)
	wire.Slice(c, &m.Recorded, codeLoss)
}

func codeLoss(c *wire.Codec, l *Loss) {
	wire.Uint(c, &l.Group)
	wire.Uint(c, &l.Kind)
	codeLossName(c, l)
	wire.String(c, &l.Survivor)
	wire.Uint(c, &l.Replica)
	c.Bool(&l.Empty)
	wire.Uint(c, &l.Committed)
	wire.Uint(c, &l.End)
	wire.Uint(c, &l.ResumeAt)
	wire.Int(c, &l.LastTime)
	wire.Int(c, &l.Started)
	c.Bool(&l.Pending)
	wire.Uint(c, &l.Term)
	wire.Uint(c, &l.Change)
	wire.Uint(c, &l.Issued)
	c.Bool(&l.Reported)
}

// withoutStoreSuffix stands for Loss.WithoutStore, for which the layout of cluster version 5 has no field.
const withoutStoreSuffix = " (without the object store)"

func codeLossName(c *wire.Codec, l *Loss) {
	name := l.Name
	if l.WithoutStore {
		name += withoutStoreSuffix
	}
	wire.String(c, &name)
	if c.Decoding {
		l.Name, l.WithoutStore = strings.CutSuffix(name, withoutStoreSuffix)
	}
}

// Code implements wire.Coder.
func (m *RecoveryState) Code(c *wire.Codec) {
	wire.Uint(c, &m.Round)
	wire.Uint(c, &m.Version)
	wire.Slice(c, &m.LostDisks, wire.Uint[model.DiskID])
	wire.Uint(c, &m.ResumedAt)
	wire.Slice(c, &m.Losses, codeLoss)
}

// Code implements wire.Coder.
func (*ClearLosses) Code(*wire.Codec) {}

// Code implements wire.Coder.
func (*ConfirmAccess) Code(*wire.Codec) {}

// Code implements wire.Coder.
func (m *InspectReplicas) Code(c *wire.Codec) {
	wire.Slice(c, &m.Lost, wire.String[model.NodeID])
	wire.Uint(c, &m.MapVersion)
	c.Bool(&m.Metadata)
}

// Code implements wire.Coder.
func (m *ReplicaReport) Code(c *wire.Codec) {
	wire.Uint(c, &m.Disk)
	wire.Slice(c, &m.Heard, wire.Uint[model.DiskID])
	c.Bool(&m.Recovers)
	wire.Slice(c, &m.Replicas, codeReplicaState)
}

func codeReplicaState(c *wire.Codec, r *ReplicaState) {
	wire.Uint(c, &r.Group)
	wire.Uint(c, &r.Replica)
	c.Bool(&r.Leads)
	wire.Uint(c, &r.Term)
	wire.Uint(c, &r.LastTerm)
	wire.Uint(c, &r.LastIndex)
	wire.Slice(c, &r.Voters, wire.Uint[uint64])
	wire.Slice(c, &r.OutgoingVoters, wire.Uint[uint64])
	wire.Uint(c, &r.Committed)
	wire.Uint(c, &r.End)
	wire.Int(c, &r.LastTime)
	c.Bool(&r.Copying)
	c.Bool(&r.Emptied)
}

// Code implements wire.Coder.
func (m *DeclareLost) Code(c *wire.Codec) { wire.Slice(c, &m.Disks, wire.Uint[model.DiskID]) }

// Code implements wire.Coder.
func (m *ChooseSurvivors) Code(c *wire.Codec) {
	wire.Uint(c, &m.Round)
	wire.Slice(c, &m.Losses, codeLoss)
}

// Code implements wire.Coder.
func (m *ReportSurvivors) Code(c *wire.Codec) { wire.Slice(c, &m.Losses, codeLoss) }
