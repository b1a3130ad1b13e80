package model

import "time"

// Tiering is the cluster's tiering state in the catalog.
type Tiering struct {
	// FirstTopic is the first topic created with an object store; 0: the cluster never had one.
	FirstTopic TopicID
	// Marked is set once the marker was written. A store without it is then the wrong store.
	Marked bool
	// Restoring is set while topics are being restored and must not be used.
	Restoring bool
	// Owned are the clusters that this one was restored from and whose objects it may delete.
	Owned []uint64
}

// Enabled reports whether the cluster uses an object store.
func (s Tiering) Enabled() bool { return s.FirstTopic != 0 }

// CheckOpen returns an error while clients must not use the cluster's topics.
func (s Tiering) CheckOpen() *Error {
	if !s.Restoring {
		return nil
	}
	return Reasoned(Unavailable, ReasonRestoring, time.Second,
		"the cluster is being restored from a backup; try again later")
}

// Reconciler is the reconciler's replicated state, apart from that in nodes and groups.
type Reconciler struct {
	Round  uint64 // Reconcile commands applied so far
	Paused bool
}

// Active reports whether the reconciler decides placement. It does from its first command on.
func (s Reconciler) Active() bool { return s.Round > 0 }
