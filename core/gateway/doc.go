// Package gateway is a node's front half: it takes a client's request, splits
// it by partition, finds each group's leader, asks it — here or on another node —
// and joins the answers. Packages in core/internal serve some calls through a host interface:
//
//	pull        the steps of a pull
//	kafkagroup  Kafka's consumer groups and share groups
//	schedule    the listing and cancellation of scheduled messages
//	upgrade     the upgrade of the cluster version
//
// Duties:
//   - Every request is answered once, unless it was cancelled, and within its
//     deadline plus one try.
//   - A group without a leader is waited for up to Timing.LeaderWait.
//   - A try whose outcome is not known is repeated only if repeating it is
//     harmless (router.go says for which calls); otherwise the client is told
//     UNKNOWN_OUTCOME.
//   - Nothing is handed out by a pull before the coordinator has recorded it.
//
// It keeps no replicated state: everything here may be lost with the node.
package gateway

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// Host is what a gateway asks of its shard.
type Host interface {
	Now() model.Mono
	Self() model.NodeID
	Rand() uint64
	// Catalog is nil until this node is part of a founded cluster.
	Catalog() call.Catalog
	// Leader names a group's leader as far as a replica here knows it.
	Leader(g model.GroupID) (model.NodeID, bool)
	// Holds says whether a replica here has what a read asks for, as its leader would
	// answer: with as many bytes, if there are so many.
	Holds(g model.GroupID, req *call.Read) bool
	// Ask makes one try at a group on a node, this one included; Answer follows
	// unless the try or its answer is lost. The request is the node's from then on.
	Ask(to model.NodeID, ask uint64, g model.GroupID, req call.Request)
	// Withdraw says that nobody waits for the try's answer any more.
	Withdraw(to model.NodeID, ask uint64)
	Reply(id uint64, result call.ClientResult, err *model.Error)
	// Up says whether packets can be sent to a node that goes on, as far as is known.
	Up(n model.NodeID) bool
	// Peers are the nodes that this one was configured with.
	Peers() []model.Node
	// Reachable says whether a node was heard of lately.
	Reachable(n model.NodeID) bool
	// DiskHangs says that the disk here completes nothing: nothing new is applied here.
	DiskHangs() bool
	// DiskLow says whether a node's disk is nearly full, as it told lately.
	DiskLow(n model.NodeID) bool
	// Status describes the groups that have a replica here.
	Status() []call.GroupStatus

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
	// Watermarks returns the bounds of the node's partitions.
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

// Config is what a gateway is made with.
type Config struct {
	TryTimeout  time.Duration // patience with one try, beyond what it may wait by itself
	LeaderWait  time.Duration // patience with a group without leader
	MaxRequests int           // client requests under way
	Choice      choice.Func   // may be nil
	Probe       probe.Func    // counts the points that are passed; may be nil
	Unpack      batch.Unpack  // verifies compressed batches; nil: they are not verified
	ReadBytes   int           // what the concurrent reads of one pull should return in total; 0: no limit
	ObjectStore bool          // the node has one
	MaxRedrives int           // that hold messages at once, while others wait; 0: no limit

	AppendWindowBytes int // of large batches in flight, while others wait; 0: 16 MiB
}
