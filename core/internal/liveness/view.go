package liveness

import "github.com/tapedeck/tapedeck/core/model"

// View is what a raft group asks about the other nodes.
type View interface {
	// Supports reports whether a replica's node is Live, with the data directory that holds the replica.
	Supports(r model.Replica) bool
	// Handled is Peer.Handled.
	Handled(n model.NodeID) model.Mono
}
