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

// NodeState is the part of a Node that the reconciler maintains.
type NodeState struct {
	Rack     string // empty: unknown
	Health   Health
	Full     bool   // it takes no new replicas: the disk is nearly full, or it cannot use the object store
	Failures uint8  // recent transitions to NodeFailed
	Outages  uint32 // transitions to NodeUnreachable; a node whose catalog lags can miss the states between two

	// Snapshots have the rest from cluster version 5 on.
	Weight  uint16 // its disk's capacity in percent of the median; 0: StandardWeight
	Crowded bool   // balancing cannot bring its disk's used share near the mean, so new partitions avoid it
}

// StandardWeight is the weight of a node whose disk is about as large as the median.
const StandardWeight = 100

// WeightPercent returns the weight, to which the node's number of partition replicas is proportional.
func (s NodeState) WeightPercent() int {
	if s.Weight == 0 {
		return StandardWeight
	}
	return int(s.Weight)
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
