// Package kafkagroup serves a client's calls about Kafka's consumer groups and share groups, at the node that
// receives them. It combines the responses of the coordinators (core/kafka/consumergroup) with the catalog.
//
//	route.go     the checks of a call that names a group, and the deletion of a group
//	members.go   joins, heartbeats and offset commits
//	describe.go  descriptions and configurations
//	list.go      lists of groups
//	bind.go      the subscription through which a share group reads a topic
//
// A share group exists while its coordinator has it, or while it has a subscription. The coordinator forgets a group
// that has long been empty, and backups have only the subscriptions.
//
// The caller's duties:
//  1. Check the client's permission and the call's cluster version first, and wait until the node has a catalog.
//  2. Call Route, List, GetConfig, Bind or CheckDeclaration, with a Host for that request alone.
//  3. Remove from the result what the client may not see.
//
// Invariants:
//   - The principal, viewer, catalog version and revision that a coordinator receives never come from the client.
//   - A consumer group cannot take the name of a share group that has a subscription in the local catalog.
//   - Offsets are committed and described with a fresh catalog, and never during a restore.
//   - A list has the groups of all coordinators, or the call fails.
//   - The package keeps no state between requests.
package kafkagroup

import (
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Host is the gateway as one request sees it. A callback may run before its method returns.
// The end of the request cancels the calls and waits in progress.
type Host interface {
	// Catalog returns the local catalog, which can be behind.
	Catalog() call.Catalog
	// CheckCatalog returns an error while the local catalog is being rebuilt, and lacks what it had before.
	CheckCatalog() *model.Error
	// WithCatalog runs then with a catalog that can be behind.
	WithCatalog(then func(call.Catalog))
	// WithFreshCatalog runs then with a catalog that has all changes committed so far. A failure ends the request.
	WithFreshCatalog(then func(call.Catalog))
	// Refresh is WithFreshCatalog for a caller that handles the failure.
	Refresh(then func(*model.Error))
	// WaitCatalog runs then when the local catalog has reached a version, or with an error after a timeout.
	WaitCatalog(version uint64, then func(*model.Error))

	// CheckReachable returns an error unless this node can expect a response from a raft group's leader.
	CheckReachable(g model.GroupID) *model.Error
	// Send calls a raft group's leader, with retries. The leader may hold the request for the wait.
	Send(g model.GroupID, req call.Request, wait time.Duration, then func(call.Response, *model.Error))
	// Call is Send without a wait. A failure ends the request.
	Call(g model.GroupID, req call.Request, then func(call.Response))
	// LocateEnd finds the bounds of a partition's log, and its gaps from an offset on.
	// It fails at once if the partition cannot have a leader.
	LocateEnd(g model.GroupID, from model.Offset, then func(*call.Located, *model.Error))
	// ResolveStart finds the offset of a start in each partition. A failure ends the request.
	ResolveStart(t *model.Topic, start model.Start, then func([]model.Offset))

	// Caller returns the client, and false if the request is not authenticated.
	Caller() (auth.Caller, bool)
	// CheckPermission repeats the request's permission check with the local catalog.
	CheckPermission() *model.Error
	// Ended reports whether the request was answered or canceled.
	Ended() bool
	// Reply ends the request, unless it has ended.
	Reply(result call.ClientResult, err *model.Error)
}

// retryAfter is the delay that a client is told after a transient failure.
const retryAfter = 20 * time.Millisecond
