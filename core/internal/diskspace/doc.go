// Package diskspace decides whether a node has room to store more messages.
//
// Free space is measured only at intervals, so a Budget also counts the writes that a measurement
// may have missed. Messages never use the last half of the low threshold. That space is left for
// the writes that let an operator make room: elections, acks, deletions and checkpoints. Messages
// also leave the room that a restart needs to replay the journal.
//
// The caller's duties:
//  1. Reserve space before accepting a batch, from a publisher or from another replica.
//  2. Take each measurement after the previous one was passed to Measure.
//
// Reacting to a failed write would be too late: the journal cannot continue after one, and a node needs its journal to
// delete anything.
package diskspace
