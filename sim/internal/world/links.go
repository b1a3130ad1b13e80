package world

import "github.com/tapedeck/tapedeck/core/model"

// Network traces a change of a link.
func (w *World) Network(what string, from, to model.NodeID) {
	w.Trace.Note(w.Loop.Now, w.Node(from).Index, KindNetwork, uint64(len(what))<<8|uint64(w.Node(to).Index))
	w.Fault(from, KindNetwork, "%s to %s", what, to)
}

func (w *World) CutOneWay(from, to model.NodeID) {
	w.Network("cut", from, to)
	w.Net.Cut(from, to)
}

func (w *World) SlowLink(from, to model.NodeID) {
	w.Network("slow", from, to)
	w.Net.Slow(from, to)
}

func (w *World) HealOneWay(from, to model.NodeID) {
	w.Network("heal", from, to)
	w.Net.Heal(from, to)
}

func (w *World) CutBoth(a, b model.NodeID) {
	w.CutOneWay(a, b)
	w.CutOneWay(b, a)
}

func (w *World) HealBoth(a, b model.NodeID) {
	w.HealOneWay(a, b)
	w.HealOneWay(b, a)
}

// Terms returns the sum of all groups' highest terms on running nodes. Every election raises it.
func (w *World) Terms() (sum int) {
	highest := map[model.GroupID]int{}
	for _, n := range w.Nodes {
		if !n.Up {
			continue
		}
		for _, g := range n.Host.Shard().Replicas() {
			more := max(0, int(n.Host.Shard().Replica(g).View().Term)-highest[g])
			highest[g] += more
			sum += more
		}
	}
	return sum
}
