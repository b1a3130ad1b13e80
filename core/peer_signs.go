package core

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// A peer that is not heard may still run: its packets can fail at TLS, at authentication or at their version, and its
// process can be frozen. The status shows such signs of life, and they prevent a recovery without the peer.

// PeerResponds says how a peer's address responds to the transport's connections, until the next such event. Sign
// completes the sentence "this node finds that ...". It is empty if nothing accepts connections there.
type PeerResponds struct {
	Peer model.NodeID
	Sign string
}

func (PeerResponds) event() {}

// peerSign is the evidence of a peer other than its valid packets.
type peerSign struct {
	transport   string     // of the last PeerResponds
	tooNewUntil model.Mono // it has lately sent a packet of a newer release
	splitUntil  model.Mono // it has lately said that this node is lost, and is itself lost to this node
}

// The signs of peers that are heard, but cannot be used.
const (
	stalledSign = "its heartbeats arrive, but larger packets or other connections get no response; " +
		"check the MTU and the firewalls between the nodes"
	oneWaySign = "its packets arrive, but it receives none; check its address and the firewalls in front of it"
)

// secondRecoverySign describes a peer that has recovered the cluster without this node, while this node has done the
// same without it.
const secondRecoverySign = "it has made a recovery of its own, so TWO CLUSTERS ACCEPT PUBLISHES at the same offsets; " +
	"stop one of them, and save its messages with tapedeck export"

// noteSecondRecovery stops neither side, because only the operator knows which one the applications use.
func (ps *peerSet) noteSecondRecovery(p *peer) {
	if ps.now.Mono >= p.sign.splitUntil {
		ps.logError("node %s responds, but %s", p.node.ID, secondRecoverySign)
	}
	p.sign.splitUntil = ps.now.Mono.Add(reachableFor)
}

func (ps *peerSet) responds(ev PeerResponds) {
	if p := ps.get(ev.Peer); p != nil {
		p.sign.transport = ev.Sign
	}
}

// signOfLife returns "" if nothing suggests that a silent peer runs.
func (ps *peerSet) signOfLife(p *peer) string {
	if ps.now.Mono < p.sign.splitUntil {
		return secondRecoverySign
	}
	if ps.now.Mono < p.sign.tooNewUntil {
		return "it sends packets of a newer release"
	}
	// A replacement under another name often has the address of its predecessor.
	isSuccessor := func(other *peer) bool { return other != p && other.node.Address == p.node.Address && ps.isUp(other) }
	isOwnAddress := func(n model.Node) bool { return n.ID == ps.cfg.Self && n.Address == p.node.Address }
	if p.sign.transport == "" {
		return ""
	}
	if slices.ContainsFunc(ps.all, isSuccessor) || slices.ContainsFunc(ps.cfg.Peers, isOwnAddress) {
		return ""
	}
	return p.sign.transport
}
