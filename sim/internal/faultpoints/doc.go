// Package faultpoints injects faults at the operations that nodes perform, instead of at random times.
//
// The world reports each operation with its kind. A fault point is the nth operation of a kind
// since the faults began. An Injector either draws points while the run goes on, or is given them
// as strikes; given the strikes that it drew, it repeats the run. All lists the faults for the
// points of a finished run.
package faultpoints
