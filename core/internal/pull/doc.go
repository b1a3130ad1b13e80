// Package pull serves a consumer's pull in rounds of grant, read and deliver.
//
//	round.go    the grant, and when a round starts, waits or ends the pull
//	overlap.go  pulls that a member sends before it has the previous response
//	read.go     the reads of one round, and which of their messages are taken
//	wait.go     the wait for new messages, and for a better grant
//	idle.go     the ranges and watches that an ordered member keeps from pull to pull
//	plan.go     how many partitions to read at once and how much of each; pure arithmetic
//	shared.go   what a round does because other members compete for its messages
//	budget.go   the size of the response
//	route.go    which replica serves a read, and which node should serve the next pull
//	verify.go   batches that cannot be decoded
//	deliver.go  the coordinator's record of the response
//
// The gateway resolves the subscription and provides a Host, which finds leaders and retries calls.
//
// Invariants:
//   - No message is returned before the coordinator has recorded its delivery.
//   - A repeated pull returns all recorded messages that are still unacknowledged, or an error.
//   - Nothing here is replicated. A pull ends with its node.
//
// A response can name a nearer node, to which a Go subscriber moves: its coordinator's leader if that has the
// replicas, or else the one that leads its partitions.
//
// A pull with a rack reads from the leader if the rack's replica is more than about a second behind; that
// switch takes about four seconds at most. So does a pull without a wait that finds nothing at the follower.
//
// A pull reads at most 64 partitions at once. The compressed batches of one response expand to at most
// 32 MiB, unless there is only one.
//
// Pulls overlap instead of forming a stream with credits, so that retries, routing and the simulator treat them as any
// call. They overlap only in ordered mode: in shared mode, discarded responses would use up delivery attempts.
//
// Shared pulls reserve offset ranges of a known backlog, and otherwise queue and reserve message counts. The
// coordinator learns the end of a log only from pulls, and does not know unread keys. Reservations need no replicated
// state.
//
// At the coordinator's leader a grant is a local call, so no grant needs to outlast its pull. Pulls carry no acks,
// because their log entries would cost more than the requests saved. A pull that waits takes the end of the log from
// the leader without a quorum round: a stale end only delays it until that leader steps down.
//
// The broker acks filtered messages instead of keeping separate filter positions. That reuses the limits and recovery
// of acks, and costs a log entry for each pull that skips messages.
package pull

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// Host is the gateway as one pull sees it. No callback runs after the request has ended.
type Host interface {
	Now() model.Mono
	Self() model.NodeID
	Rand() uint64
	Catalog() call.Catalog
	// Replicates reports whether a node has a voting replica of a group.
	Replicates(n model.NodeID, g model.GroupID) bool
	// Holds reports whether a local replica can answer a read as fully as the leader.
	Holds(g model.GroupID, req *call.Read) bool
	// ReplicaEnd returns the end of a partition's local replica, or 0.
	ReplicaEnd(g model.GroupID) model.Offset
	// Look returns what the watcher knows of a partition.
	Look(g model.GroupID) watch.View
	// Watch calls done with the indexes of the positions that have messages, or with none after the wait.
	// It may do so before it returns.
	Watch(positions []watch.Position, wait time.Duration, done func(ready []int))
	// EndWatch cancels the Watch in progress.
	EndWatch()
	// Leader returns a group's leader if it is known and connected.
	Leader(g model.GroupID) (model.NodeID, bool)
	// MayLead reports whether a group has a leader or enough reachable replicas to elect one.
	MayLead(g model.GroupID) bool
	// Usable reports whether a node is connected and has not timed out recently.
	Usable(n model.NodeID) bool

	// Send starts a call. Its callback may run before Send returns.
	Send(c Call) Pending
	// Withdraw cancels a call unless it has ended.
	Withdraw(p Pending)
	// After runs f after a delay.
	After(d time.Duration, f func())
	// Submit runs a job outside the step.
	Submit(j *work.Job)
	// Resolve looks the subscription up in a fresh catalog. If that fails, it ends the request.
	Resolve(then func(*model.Subscription, *model.Topic))

	// Deadline is the request's.
	Deadline() model.Mono
	// LimitWait shortens a wait so that the response can be sent before the deadline.
	LimitWait(d time.Duration) time.Duration
	// Ended reports whether the request was answered or canceled.
	Ended() bool
	// Reply ends the request.
	Reply(result call.ClientResult, err *model.Error)
}

// Call is a request to a group.
type Call struct {
	Group   model.GroupID
	Request call.Request
	Wait    time.Duration // how long the group may hold the request
	Delay   time.Duration // before the first attempt
	Node    model.NodeID  // if set, the call is one attempt at this node, which need not lead
	// Done receives the outcome and the node of the last attempt.
	Done func(from model.NodeID, resp call.Response, err *model.Error)
}

// Pending is the host's handle for a call in progress.
type Pending any

// Service holds what the pulls of one node share. Set the exported fields before its first use.
type Service struct {
	Choice    choice.Func  // may be nil
	Probe     probe.Func   // may be nil
	Unpack    batch.Unpack // nil: compressed batches are not verified
	ReadBytes int          // limit for the concurrent reads of one pull; 0: none
	Watcher   Watcher      // nil: every grant is complete

	idleSets  idleSets
	racks     racks
	pipelines pipelines
}
