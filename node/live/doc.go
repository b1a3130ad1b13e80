// Package live runs a node in a process, with real goroutines, sockets, files and clocks.
//
// It assembles everything around node.Host that the simulator replaces. Each of its internal
// packages imports only those before it: engine (the event loop), peers, admission (memory and
// connection limits), access (authentication), metrics, services (the RPCs) and httpapi (the listener).
package live
