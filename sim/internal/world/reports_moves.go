package world

import (
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// ReportedMoves remembers the moves that were reported as queued with a start time. While the faults stay
// the same, none of them may turn out to be blocked.
type ReportedMoves map[move]string

type move struct {
	group model.GroupID
	from  model.NodeID
}

// Observe checks the metadata leader's latest plan against the earlier ones.
func (queued ReportedMoves) Observe(w *World) {
	leader := w.LeaderOf(model.MetaGroup)
	if leader == nil {
		return
	}
	for _, m := range leader.Host.Shard().Rebalance().Plan.Moves {
		switch key := (move{m.Group, m.From}); {
		case m.State == call.MoveQueued && m.Reason == "repair" && strings.Contains(m.Blocker, "starts in"):
			queued[key] = m.Blocker
		case m.State == call.MoveBlocked && queued[key] != "":
			w.Violate(ReportsInvariant, "the move of %s from %s was queued (%s), but is blocked: %s",
				m.Name, m.From, queued[key], m.Blocker)
		}
	}
}
