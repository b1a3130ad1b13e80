// Package watch is where pulls, Kafka fetches, readers and push wait for messages. A request can wait for thousands
// of partitions without a call, a timer or an allocation for each.
//
//	table.go    the bounds of partitions as this node knows them, and the waiters for a change
//	watcher.go  what requests use, and the search for leaders
//	session.go  one long poll per remote leader, which all requests of this node share
//	server.go   the leader's side of those polls
//
// The caller must:
//
//  1. Call Table.SetReplica whenever a partition's replica has run, and Table.RemoveReplica when it ends.
//  2. Call Table.Wake until the step has nothing left to do.
//  3. Call Tick of the Watcher and of the Server by their Next.
//
// Invariants:
//   - No quorum has confirmed the bounds. A leader that is cut off keeps its old ones until it steps down, and a report
//     takes time to arrive. Bounds can therefore show that an offset exists, but never that it is out of range.
//   - A waiter is woken in the step in which this node learns of a change, from the leader or from its own replica.
//   - A partition with a waiter is led here, is part of a session, or is due for another search.
//
// Nothing here is replicated. A session that fails in any way is replaced.
package watch
