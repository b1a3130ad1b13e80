// Package workload defines the benchmark suite's workloads and runs them against any broker,
// so that every compared system gets the same load generator and the same checks.
//
// Each system has a driver process, which owns a cluster and its client and calls Serve.
// The suite sends it one Request per round.
//
// Invariants:
//   - A round fails unless the broker stores every acknowledged message, each subscription
//     receives every matching message, and the broker has recorded the consumers' acks.
//   - With a rate, latency is measured from the intended send time.
//   - A driver responds only after its cluster has finished deleting the round's files.
//
// The suite runs the latency workloads first. The benchmark VM throttles CPU in 100 ms periods and counts
// disk work toward the quota, which can pause a thread for 15 ms per period for up to a minute after
// heavy writes.
//
// The driver that measures the last release's client is this suite, built in that release's source tree. The suite
// must therefore compile with that client.
package workload
