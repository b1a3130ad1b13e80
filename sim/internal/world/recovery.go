package world

import (
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/node"
)

// historyBits: each recovery of a lost quorum adds at least 1<<historyBits to its group's raft indexes.
const historyBits = 36

// RequestRecovery is tapedeck node recover --yes. The node must be down.
func (n *Node) RequestRecovery(lost []model.NodeID) error {
	n.World.Fault(n.ID, KindNotice, "told to recover the metadata without %v", lost)
	n.Disk.Observe(nil)
	n.Disk.OnDiscard(nil)
	return node.RequestRecovery(n.Disk.FS(), lost)
}

// Responds models the transport's report of how a silent peer's address responds. An empty sign ends it.
func (n *Node) Responds(peer model.NodeID, sign string) {
	n.World.Fault(n.ID, KindNotice, "the address of %s responds: %q", peer, sign)
	n.live(func() { n.enter(kindLane, 0, func() { n.Host.Step(core.PeerResponds{Peer: peer, Sign: sign}) }) })()
}

// forgetLostHistory lets a recovered group lack what only its lost replicas had. All invariants hold from there on.
func (v *Invariants) forgetLostHistory(view *replica.View) {
	history := view.Last >> historyBits
	if history <= v.histories[view.Group] {
		return
	}
	v.histories[view.Group] = history
	v.losses.isOff = true
	v.readiness.forget(view.Group)
	v.watch.Trim(view.Group, view.First-1)
	if view.Kind == model.GroupCoordinator {
		v.watch.ForgetCursors()
	}
	// The survivor can be a deposed leader, whose batches then take the place of lost ones.
	maps.DeleteFunc(v.powerLoss.committed, func(at batchPosition, _ []uint64) bool { return at.group == view.Group })
	delete(v.transfers, view.Group)
	delete(v.w.Objects.partitions, view.Group)
	if l := v.compaction.byOwner[view.Group]; l != nil {
		l.positions, l.unused, l.uploads = nil, 0, false
	}
	if l := v.retention[view.Group]; l != nil {
		l.appends = nil
	}
}

// isDeclaredLost reports whether a recovery has given up a data directory.
func isDeclaredLost(c call.Catalog, disk model.DiskID) bool {
	return c != nil && slices.Contains(c.Recovery().LostDisks, disk)
}
