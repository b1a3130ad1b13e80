package call

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// NodeReport is what each node periodically sends to the metadata leader. It is not replicated.
type NodeReport struct {
	Node       model.NodeID
	Disk       model.DiskID
	Rack       string
	SpareBytes uint64        // free disk space above the level at which publishing resumes
	Leads      []GroupReport // Bytes is the size on disk
	Copies     []GroupReport // Bytes is the amount copied so far

	CapacityBytes uint64 // how much its replicas can fill
}

// balancingByBytes names the tagged fields of this file.
const balancingByBytes = "balancing by bytes"

func nodeReportFields() tagged.Fields[any] {
	capacity := from(func(m *NodeReport) *uint64 { return &m.CapacityBytes })
	return tagged.Of(tagged.Value(1, balancingByBytes, compat.V5, capacity, wire.Uint[uint64]))
}

// GroupReport describes one replica in a NodeReport.
type GroupReport struct {
	Group   model.GroupID
	Bytes   uint64
	Lagging []model.NodeID
}

// Reconcile is the metadata command that carries the reconciler's decisions. The first one
// switches the cluster from version 1 placement to the reconciler.
type Reconcile struct {
	Nodes    []NodeUpdate
	Finished []ReportChange
	// Round is the number of earlier Reconcile commands. If it is out of date, the rest is ignored.
	Round   uint64
	Cancels []ReportChange
	Moves   []Move
}

func reconcileFields() tagged.Fields[any] {
	nodes := from(func(m *Reconcile) []NodeUpdate { return m.Nodes })
	weight := func(u *NodeUpdate) *uint16 { return &u.State.Weight }
	crowded := func(u *NodeUpdate) *bool { return &u.State.Crowded }
	return tagged.Of(
		tagged.Each(1, balancingByBytes, compat.V5, nodes, weight, wire.Uint[uint16]),
		tagged.Each(2, balancingByBytes, compat.V5, nodes, crowded, (*wire.Codec).Bool))
}

// NodeUpdate replaces a node's state.
type NodeUpdate struct {
	Node  model.NodeID
	State model.NodeState
}

// Move adds a replica on To and removes the one on From; either may be empty. In the metadata
// group, which has a replica on every node, it adds or removes a vote.
type Move struct {
	Group    model.GroupID
	From, To model.NodeID
	Leader   bool // only make To the preferred leader
}

// UpdateRebalance is the metadata command with which an operator controls the reconciler.
type UpdateRebalance struct {
	Pause, Resume bool
	ResetFailures bool   // refill recovered nodes without the usual delay
	UnpinTopic    string // balance this topic's manually moved partitions again
}

// GetRebalance asks the metadata leader for the RebalanceStatus.
type GetRebalance struct{}

func (m *GetRebalance) client() *row { return rowOf(m) }

// RebalanceStatus is the reconciler's current plan.
type RebalanceStatus struct {
	Paused                   bool
	Suspended                string // why unreachable nodes are not being replaced; empty if they are
	Running, Queued, Blocked uint32
	Pinned                   uint32
	Moves                    []MoveStatus // running, blocked, then queued; long lists are truncated
	Disks                    []DiskStatus // of the nodes that report
}

// DiskStatus is how much of a node's capacity its replicas fill.
type DiskStatus struct {
	Node          model.NodeID
	CapacityBytes uint64
	UsedBytes     uint64
	PlannedBytes  uint64 // after the running and planned moves
}

func rebalanceStatusFields() tagged.Fields[any] {
	disks := from(func(m *RebalanceStatus) *[]DiskStatus { return &m.Disks })
	code := func(c *wire.Codec, list *[]DiskStatus) { wire.Slice(c, list, codeDiskStatus) }
	return tagged.Of(tagged.List(1, balancingByBytes, compat.V5, disks, code))
}

func codeDiskStatus(c *wire.Codec, d *DiskStatus) {
	wire.String(c, &d.Node)
	wire.Uint(c, &d.CapacityBytes)
	wire.Uint(c, &d.UsedBytes)
	wire.Uint(c, &d.PlannedBytes)
}

// MoveState is how far a move is.
type MoveState uint8

// States of a move.
const (
	MoveRunning MoveState = 1
	MoveBlocked MoveState = 2 // it needs a node to return, or an operator
	MoveQueued  MoveState = 3 // it starts by itself
)

// MoveStatus is a move that is planned or in progress.
type MoveStatus struct {
	Move
	Name               string // "topic/partition", "coordinator N" or "metadata"
	Reason             string
	State              MoveState
	Blocker            string // what the move waits for
	Bytes, CopiedBytes uint64
}

// ResizeTopic is an UpdateTopic that may change the replication factor.
type ResizeTopic struct{ UpdateTopic }

// Kind implements Request.
func (m *NodeReport) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *Reconcile) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *UpdateRebalance) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *GetRebalance) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *RebalanceStatus) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *ResizeTopic) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *NodeReport) Code(c *wire.Codec) {
	wire.String(c, &m.Node)
	wire.Uint(c, &m.Disk)
	wire.String(c, &m.Rack)
	wire.Uint(c, &m.SpareBytes)
	wire.Slice(c, &m.Leads, codeGroupReport)
	wire.Slice(c, &m.Copies, codeGroupReport)
}

func codeGroupReport(c *wire.Codec, g *GroupReport) {
	wire.Uint(c, &g.Group)
	wire.Uint(c, &g.Bytes)
	wire.Slice(c, &g.Lagging, wire.String[model.NodeID])
}

// Code implements wire.Coder.
func (m *Reconcile) Code(c *wire.Codec) {
	report := func(c *wire.Codec, r *ReportChange) { r.Code(c) }
	wire.Slice(c, &m.Nodes, func(c *wire.Codec, n *NodeUpdate) {
		wire.String(c, &n.Node)
		CodeNodeState(c, &n.State)
	})
	wire.Slice(c, &m.Finished, report)
	wire.Uint(c, &m.Round)
	wire.Slice(c, &m.Cancels, report)
	wire.Slice(c, &m.Moves, codeMove)
}

// CodeNodeState codes the fields of a node's state that cluster version 2 has.
func CodeNodeState(c *wire.Codec, s *model.NodeState) {
	wire.String(c, &s.Rack)
	wire.Uint(c, &s.Health)
	c.Bool(&s.Full)
	wire.Uint(c, &s.Failures)
	wire.Uint(c, &s.Outages)
}

func codeMove(c *wire.Codec, m *Move) {
	wire.Uint(c, &m.Group)
	wire.String(c, &m.From)
	wire.String(c, &m.To)
	c.Bool(&m.Leader)
}

// Code implements wire.Coder.
func (m *UpdateRebalance) Code(c *wire.Codec) {
	c.Bool(&m.Pause)
	c.Bool(&m.Resume)
	c.Bool(&m.ResetFailures)
	wire.String(c, &m.UnpinTopic)
}

// Code implements wire.Coder.
func (*GetRebalance) Code(*wire.Codec) {}

// Code implements wire.Coder.
func (m *RebalanceStatus) Code(c *wire.Codec) {
	c.Bool(&m.Paused)
	wire.String(c, &m.Suspended)
	wire.Uint(c, &m.Running)
	wire.Uint(c, &m.Queued)
	wire.Uint(c, &m.Blocked)
	wire.Uint(c, &m.Pinned)
	wire.Slice(c, &m.Moves, func(c *wire.Codec, s *MoveStatus) {
		codeMove(c, &s.Move)
		wire.String(c, &s.Name)
		wire.String(c, &s.Reason)
		wire.Uint(c, &s.State)
		wire.String(c, &s.Blocker)
		wire.Uint(c, &s.Bytes)
		wire.Uint(c, &s.CopiedBytes)
	})
}
