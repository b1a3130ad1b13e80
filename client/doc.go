// Package client is the Go client of Tapedeck. Connect with [New], then:
//
//   - create topics and subscriptions with [Client.CreateTopic] and [Client.CreateSubscription];
//   - publish with [Client.NewProducer] and [Producer.Publish];
//   - consume with [Client.Subscribe], and [Subscriber.Run] or [Subscriber.Messages];
//   - retry a message with [Message.Nack], and replay with [Client.Seek];
//   - read without a subscription with [Client.Fetch].
//
// The examples in example_tasks_test.go show a worker with retries and dead letters, replay, and
// a secured cluster. To test an application, see [github.com/tapedeck/tapedeck/sim/apptest] for
// faults in virtual time, and [github.com/tapedeck/tapedeck/node/livetest] for real nodes.
//
// # Guarantees
//
//   - A producer gives every accepted message exactly one result. Messages with the same key are
//     stored in the order of publishing, even after retries. Publishing blocks while the queue is full.
//   - A subscriber acks a message after processing: when the handler returns nil, or when the loop
//     asks for the next message.
//   - A request goes to the leader if it is known, and otherwise to any node. Unreachable nodes are
//     skipped for a while.
//   - Every error of a call is an [*Error].
//
// Sizes are in bytes, and offsets count a partition's messages from 0. The protocol logic is in
// internal/session; this package adds connections, goroutines and the wall clock.
//
// # Buffers
//
//   - In shared mode, a subscriber whose handlers slow down gives its unstarted messages back after about four
//     seconds, which uses no attempt. With key ordering, a key moves to an idle member once its buffered messages are
//     finished.
//   - In ordered mode, a subscriber drops the duplicates that a failover causes.
//   - If a callback for errors is slow, reports beyond 10,000 are dropped.
package client
