package world

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/replica"
)

// transferProgress is the newest state of a partition's outbox that any replica has applied.
type transferProgress struct {
	applied, closed uint64
	epoch           model.Epoch
	end             model.Offset // of the log
}

// checkTransfers runs after a replica of a partition has applied entries. An offset that opened again would be
// sent twice, and the target would drop a batch whose epoch was used before.
func (v *Invariants) checkTransfers(n *Node, view *replica.View, m *partition.Machine) {
	outbox, was := m.Outbox(), v.transfers[view.Group]
	if view.Applied <= was.applied || v.w.wasSetBack() {
		return
	}
	now := transferProgress{view.Applied, outbox.Open.Closed(), outbox.Epoch, m.HighWatermark()}
	if now.closed < was.closed || now.epoch < was.epoch {
		v.w.Violate("transfers never go back", "%s group %d went from %+v to %+v", n.ID, view.Group, was, now)
	}
	v.transfers[view.Group] = now
}

// LogEnds returns, for each partition's group, the offset below which some replica has stored and applied all messages.
func (v *Invariants) LogEnds() map[model.GroupID]model.Offset {
	ends := map[model.GroupID]model.Offset{}
	for group, progress := range v.transfers {
		ends[group] = progress.end
	}
	return ends
}
