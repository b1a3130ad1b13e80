package faults

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simnet"
)

// MTUBytes is the size above which a path with a wrong MTU loses packets.
const MTUBytes = 1400

// Partial is a lasting fault of the network that leaves every node running, and a quorum connected.
type Partial struct {
	Node *world.Node
	// Peers are at the other ends: one node, or all if only large packets are lost.
	Peers []*world.Node

	inbound, outbound bool
	// Without a blackhole, the connections end at once.
	hole simnet.Blackhole
}

// DrawPartial returns a fault of a node's links. mayIsolate allows one that affects all of them.
func DrawPartial(w *world.World, s *random.Stream, n *world.Node, mayIsolate bool) *Partial {
	others := slices.DeleteFunc(slices.Clone(w.Nodes), func(o *world.Node) bool { return o == n || !o.Up })
	p := &Partial{Node: n, Peers: []*world.Node{random.Pick(s, others...)}}
	direction := s.IntN(4)
	p.inbound = direction != 0
	p.outbound = direction != 1
	all := []simnet.Connection{simnet.Data, simnet.Control, simnet.Heartbeats}
	switch kind := s.IntN(6); kind {
	case 0:
	case 1:
		p.hole.Connections = all
	case 2:
		p.hole.Connections = []simnet.Connection{random.Pick(s, all...)}
	default:
		p.hole = simnet.Blackhole{Connections: all, AboveBytes: MTUBytes}
		if kind > 3 && mayIsolate {
			p.Peers = others
		}
	}
	return p
}

// Begin starts the fault, and returns the function that ends it.
func (p *Partial) Begin(w *world.World) (mend func()) {
	w.Fault(p.Node.ID, world.KindNotice, "%v", p)
	p.eachDirection(func(from, to model.NodeID) {
		if len(p.hole.Connections) == 0 {
			w.Net.Cut(from, to)
		} else {
			w.Net.SetBlackhole(from, to, p.hole)
		}
	})
	return func() { p.eachDirection(w.Net.Heal) }
}

func (p *Partial) eachDirection(do func(from, to model.NodeID)) {
	for _, peer := range p.Peers {
		if p.outbound {
			do(p.Node.ID, peer.ID)
		}
		if p.inbound {
			do(peer.ID, p.Node.ID)
		}
	}
}

// Isolates reports whether the node has no link left that works.
func (p *Partial) Isolates() bool { return len(p.Peers) > 1 }

// SparesSmallPackets reports whether the fault can stay without any effect.
func (p *Partial) SparesSmallPackets() bool { return p.hole.AboveBytes > 0 }

// StopsHeartbeats reports whether the fault affects even an idle link for good.
func (p *Partial) StopsHeartbeats() bool {
	return !p.SparesSmallPackets() && len(p.hole.Connections) != 1
}

// SparesData reports whether the transport avoids the fault by using another connection.
func (p *Partial) SparesData() bool {
	return len(p.hole.Connections) > 0 && !slices.Contains(p.hole.Connections, simnet.Data)
}

// String describes the fault for the trace.
func (p *Partial) String() string {
	what := "all connections are cut"
	switch {
	case p.SparesSmallPackets():
		what = "large packets are lost"
	case len(p.hole.Connections) == 1:
		names := [...]string{simnet.Data: "data", simnet.Control: "control", simnet.Heartbeats: "heartbeat"}
		what = fmt.Sprintf("the %s connection loses its packets", names[p.hole.Connections[0]])
	case len(p.hole.Connections) > 1:
		what = "all packets are lost"
	}
	peer := string(p.Peers[0].ID)
	if p.Isolates() {
		peer = "its peers"
	}
	switch {
	case !p.inbound:
		return fmt.Sprintf("%s from %s to %s", what, p.Node.ID, peer)
	case !p.outbound:
		return fmt.Sprintf("%s from %s to %s", what, peer, p.Node.ID)
	}
	return fmt.Sprintf("%s between %s and %s", what, p.Node.ID, peer)
}
