// Package host declares everything that a shard provides to its state machines and its gateway.
//
// The released interfaces group.Host and gateway.Host cannot gain methods, so this package extends
// them. The shard implements the extensions, which the compiler checks. Any other host, such as a
// test's or that of an offline replay, is completed once, where it enters an exported method.
package host

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// Group is the host of a state machine.
type Group interface {
	group.Host
	group.Prober
	group.Noter
	group.StepWatcher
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
	// Call is Ask with a function for the response. It runs later, whether the replica still leads or not.
	Call(g model.GroupID, req call.Request, then func(call.Response, *model.Error))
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
}

// BackupProgress is what a restore would return of a group.
type BackupProgress struct {
	Covered, Applied uint64 // raft indexes
	End              model.Offset
}

// Node is what a gateway needs beyond gateway.Host.
type Node interface {
	// Submit runs a job outside the step.
	Submit(j *work.Job)
	// InTransit reports whether data to or from a responsive node may still arrive. The first
	// call for a transfer sets *mark, which starts at 0.
	InTransit(n model.NodeID, mark *uint64) bool
	// Responsive reports whether packets get to a node and back.
	Responsive(n model.NodeID) bool
	// Versions returns what a node advertised, or zeros if that is unknown.
	Versions(n *model.Node) (supported, prepared compat.Version)
	// Ping reports whether a node was heard after the given time, and otherwise asks it to respond.
	Ping(n model.NodeID, since model.Mono) bool
	// PrepareUpgrade starts an upgrade, which then continues without the gateway.
	PrepareUpgrade(v compat.Version)
	// DelayStart returns the time from which the delay of a scheduled message counts, and whether it is known.
	DelayStart() (model.Wall, bool)
	// Watermarks returns the bounds of the node's partitions, or nil if the host keeps none.
	Watermarks() *watch.Table
	// HasReplica reports whether the node runs a replica of a group.
	HasReplica(g model.GroupID) bool
	// Recover serves a RecoverCluster that names lost nodes, and calls reply once unless isWaiting turns false.
	Recover(req *call.RecoverCluster, isWaiting func() bool, reply func(*call.RecoveryStatus, *model.Error))
	// Contact returns the evidence that a node runs.
	Contact(n model.NodeID) call.Contact
	// CutLinks returns the pairs of running nodes that cannot reach each other.
	CutLinks() []call.Link
}

// Adapter completes the host of one state machine without allocating. Its zero value is ready.
type Adapter struct{ basic basicGroup }

// Of returns h if it is complete. Otherwise the result passes calls on to the latest such host.
func (a *Adapter) Of(h group.Host) Group {
	if complete, ok := h.(Group); ok {
		return complete
	}
	a.basic.Host = h
	return &a.basic
}

// inline runs every job at once.
type inline struct{}

func (inline) Submit(j *work.Job) {
	if j.Run != nil {
		j.Run()
	}
	j.Done()
}

// basicGroup has neither workers nor an object store. It uses the optional interfaces of package group.
type basicGroup struct {
	group.Host
	inline
	compactions int
	scheduling  nodelimit.Scheduling
	partlyRead  nodelimit.PartlyRead
}

func (*basicGroup) Backup() BackupProgress { return BackupProgress{} }
func (b *basicGroup) Compactions() *int    { return &b.compactions }

func (b *basicGroup) Scheduling() *nodelimit.Scheduling { return &b.scheduling }
func (b *basicGroup) PartlyRead() *nodelimit.PartlyRead { return &b.partlyRead }

func (b *basicGroup) Probe(p probe.Point)     { group.Hit(b.Host, p) }
func (b *basicGroup) Note(text string)        { group.Note(b.Host, text) }
func (b *basicGroup) Info(text string)        { group.Info(b.Host, text) }
func (*basicGroup) Exhausted() bool           { return false }
func (*basicGroup) Backlogged(work.Flow) bool { return false }
func (*basicGroup) Tier() *tier.Service       { return nil }
func (*basicGroup) SegmentSkip(model.Offset)  {}

func (*basicGroup) LocalLogStart(model.GroupID) model.Offset { return 0 }
func (*basicGroup) ReserveDisk(int) *model.Error             { return nil }

func (b *basicGroup) ClusterTime() (model.Wall, bool) { return b.Wall(), b.WallTrusted() }

func (*basicGroup) Call(_ model.GroupID, _ call.Request, then func(call.Response, *model.Error)) {
	then(nil, model.Errorf(model.Unimplemented, "this host reaches no other group"))
}

func (b *basicGroup) LastForwardStep() model.Wall {
	if w, ok := b.Host.(group.StepWatcher); ok {
		return w.LastForwardStep()
	}
	return 0
}

// NodeOf returns a gateway's host if it is a Node. Otherwise the result has no workers, and
// knows nothing of links and versions.
func NodeOf(h any) Node {
	if complete, ok := h.(Node); ok {
		return complete
	}
	return basicNode{}
}

type basicNode struct{ inline }

func (basicNode) InTransit(model.NodeID, *uint64) bool       { return false }
func (basicNode) Responsive(model.NodeID) bool               { return true }
func (basicNode) Versions(*model.Node) (_, _ compat.Version) { return 0, 0 }
func (basicNode) Ping(model.NodeID, model.Mono) bool         { return false }
func (basicNode) DelayStart() (model.Wall, bool)             { return 0, false }
func (basicNode) Watermarks() *watch.Table                   { return nil }
func (basicNode) HasReplica(model.GroupID) bool              { return false }
func (basicNode) PrepareUpgrade(compat.Version)              {}
func (basicNode) CutLinks() []call.Link                      { return nil }
func (basicNode) Contact(model.NodeID) call.Contact          { return call.Contact{} }

func (basicNode) Recover(_ *call.RecoverCluster, _ func() bool, reply func(*call.RecoveryStatus, *model.Error)) {
	reply(nil, model.Errorf(model.Unimplemented, "this host cannot recover a quorum"))
}
