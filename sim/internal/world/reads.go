package world

import "github.com/tapedeck/tapedeck/core/model"

// A stale read reaches a client only if a new leader commits while the old one still serves, which few runs have.
// A read whose index is too low is wrong whether or not it has missed anything.
const readsAreCurrent = "a read's index covers what was committed at its arrival"

// readArrives implements core.Config.ObserveRead.
func (n *Node) readArrives(g model.GroupID) (served func(index uint64)) {
	v := n.World.Invariants
	var committed uint64
	for _, looks := range v.seen {
		if look := looks[g]; look != nil {
			committed = max(committed, look.commit)
		}
	}
	return func(index uint64) {
		// A recovery gives up a group's history, which the replicas that it has left out still have.
		isSameHistory := index>>historyBits == committed>>historyBits
		if index < committed && isSameHistory && !n.Harm.Unchecked {
			n.World.Violate(readsAreCurrent, "%s serves a read of group %d at entry %d; entry %d was committed", n.ID, g,
				index, committed)
		}
	}
}
