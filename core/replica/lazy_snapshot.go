package replica

import (
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// LazySnapshot is a machine's state at one applied index. It is encoded when it is first needed, or else just before
// the machine changes.
type LazySnapshot struct {
	replica *Replica // nil once encoded
	pieces  wire.Pieces
}

// Pieces returns the snapshot. The machine may share them.
func (s *LazySnapshot) Pieces() wire.Pieces {
	r := s.replica
	if r == nil {
		return s.pieces
	}
	s.pieces = r.machine.SnapshotPieces()
	s.replica, r.unencoded = nil, nil
	return s.pieces
}

func (r *Replica) lazySnapshot() *LazySnapshot {
	if r.unencoded == nil {
		r.unencoded = &LazySnapshot{replica: r}
	}
	return r.unencoded
}

// beforeChange must precede every change of the machine's replicated state.
func (r *Replica) beforeChange() {
	if r.unencoded != nil {
		r.cfg.Probe.Hit(probe.SnapshotBeforeChange)
		r.unencoded.Pieces()
	}
}
