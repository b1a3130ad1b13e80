package model

// Health is a node's condition as the metadata leader last recorded it.
type Health uint8

// Conditions of a node. The numbers are stored.
const (
	NodeUp          Health = 0
	NodeUnreachable Health = 1 // it receives no new replicas
	NodeFailed      Health = 2 // unreachable for so long that its replicas are replaced
)

// String returns "up", "unreachable" or "failed".
func (h Health) String() string {
	return [...]string{"up", "unreachable", "failed"}[min(h, NodeFailed)]
}

// NodeState is the part of a Node that the reconciler maintains. It is zero at cluster version 1.
type NodeState struct {
	Rack     string // empty: unknown
	Health   Health
	Full     bool   // it takes no new replicas: the disk is nearly full, or it cannot use the object store
	Failures uint8  // recent transitions to NodeFailed
	Outages  uint32 // transitions to NodeUnreachable; a node whose catalog lags can miss the states between two
}

// ChangesVote reports whether the change in progress only promotes or demotes an existing replica.
func (g *Group) ChangesVote() bool {
	for _, r := range g.Replicas {
		if r.ID == g.Change.Add.ID {
			return g.Change.Remove == 0
		}
	}
	return false
}
