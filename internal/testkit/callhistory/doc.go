// Package callhistory turns requests and responses into the operations of a [checker.History].
//
// It is the only place that decides what a request means to the checker. The simulator records its clients' calls
// with it, sim/apptest those that its nodes serve, and tools/chaos those that cross the network.
//
// The caller's duties:
//  1. Call [Recorder.Invoke] before the request can take effect, and its [Respond] at most once afterward.
//     A call without a response keeps an unknown outcome.
//  2. Serialize all these calls. The package has no lock and no clock, because the simulator uses it.
//  3. Pass results of the type that belongs to the request. That of an ack must list each of its partitions.
package callhistory
