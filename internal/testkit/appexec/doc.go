// Package appexec runs one seed of tapedeck-sim exec: a test command and its services, as real processes,
// against the cluster of sim/apptest in real time.
//
// The nodes run in this process, on apptest's in-memory network and disks. A proxy on loopback forwards each
// connection into that network as the host of the process that opened it, so every fault of apptest applies.
// A control API on another port lets the test wait for consumers, and start and heal faults.
// Each host's output goes to a log file as it appears.
//
// A program that calls [Run] must import sim/apptest, which sets [RunCluster].
//
// Each command runs in a process group of its own. The group is killed when the command ends, and also if this
// process dies.
package appexec
