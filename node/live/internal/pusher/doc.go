// Package pusher runs a push.Worker for each push subscription whose coordinator this node leads.
//
// Each subscription has an equal share of the node's connections and memory for push, so a slow endpoint
// cannot delay another while there is a connection for each. A worker uses its share only during a turn:
//
//	          turn granted            drained, paused or suspended
//	waiting ---------------> running ------------------------------> resting
//	   ^                                                                |
//	   +------------ new messages, or the time to try again ------------+
//
// A drained worker rests in a pull that only peeks. It keeps its turn, and so its idle connections, until
// another waits.
//
//	pusher.go  which workers run, and their shares
//	runner.go  one worker's turns and effects
//	pool.go    the connections and memory
//
// Invariants:
//   - The shares of the workers with a turn add up to at most the node's limits.
//   - A worker without a turn has no connection and no message.
//   - A worker that holds more than its share has the excess from the pool, or returns its messages.
package pusher
