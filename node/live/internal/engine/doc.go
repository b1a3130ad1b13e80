// Package engine is the runtime of a live node: the event loop around node.Host, the workers that
// execute its effects, and the node's lifecycle. It makes no decision of the protocol.
//
// Invariants:
//   - One goroutine at a time touches the Host and the table of requests in progress. The exception
//     is DoJournal, which only the journal's goroutine calls.
//   - A step never blocks. Requests beyond the queue's limit are THROTTLED and packets beyond it are
//     dropped. Completions are never refused; the core bounds the work that it starts.
//   - Everything queued for the journal is written together, with one sync.
//   - The work for one group's segments runs in order, one item at a time.
//
// model.Mono counts from one second before the start.
package engine
