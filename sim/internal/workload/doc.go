// Package workload runs clients and an operator against a world, takes the run through
// its safety and liveness phases, and decides the verdict.
//
// Once the faults are healed and the cluster is whole, one node becomes faulty again: down, slow, full, damaged or with
// a wrong clock. It stays so while the clients drain and the background jobs finish. In the end it is healed, and the
// cluster must report no risk.
//
// In the liveness phase of mixed seeds, and of one focused seed in 12, one node first fails or falls behind
// if the cluster can tolerate it. After a failure, clients must resume within three election timeouts
// plus one second. The status, the planned moves and the alerts' conditions must then show the failure.
//
// When the cluster is idle, a bit is flipped in a copy of one data directory. Reading that copy offline
// must report the bit, or give the same logs.
package workload
