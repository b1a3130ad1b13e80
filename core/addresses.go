package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A peer's address comes from its hellos and from the catalog, and the latest change wins. Hellos
// need no quorum, and they correct an outdated catalog because a node keeps greeting peers that
// are silent. The catalog connects two nodes that have both moved.

// configuredFirst is how long a node that has started tries only the configured address of a peer.
const configuredFirst = 2 * time.Second

// PeerFound tells the shard of a node to contact, which the host has discovered.
type PeerFound struct{ Node model.Node }

func (PeerFound) event() {}

func (hs *handshake) peerFound(n model.Node) {
	s := hs.s
	p := s.peers.get(n.ID)
	if p == nil {
		p = s.stranger(n.ID)
	}
	if p != nil && !s.peers.reachable(p) {
		hs.setAddress(p, n.Address)
	}
}

// followHello takes a peer's word for its address. A node of another cluster must not redirect a
// member that has the same name.
func (hs *handshake) followHello(p *peer, h *hello) {
	s := hs.s
	foreign := s.founding != nil && h.founding != nil && h.founding.Cluster != s.founding.Cluster
	// Until the cluster exists, addresses are the configured ones, which the founding records.
	if foreign && p.node.Address != "" || s.founding == nil && h.founding == nil && !p.later {
		return
	}
	p.advertised = h.address
	hs.setAddress(p, h.address)
}

// relayAddress reports a member's new address if the member has not managed to. It cannot if the
// metadata leader has moved as well, because neither knows where the other is.
func (hs *handshake) relayAddress(p *peer) {
	s := hs.s
	if p.advertised == p.listed || p.advertised == "" || p.registered != p.inc.Disk || s.founding == nil ||
		p.cluster != s.founding.Cluster || hs.now.Mono.Sub(p.since) < reachableFor || hs.now.Mono < p.joinAt ||
		!s.Ready() || !s.inCatalog(p.node.ID) {
		return
	}
	p.joinAt = hs.now.Mono.Add(reportEvery)
	s.ownCalls.askMeta(&call.JoinNode{Node: p.node.ID, Disk: p.inc.Disk, Address: p.advertised})
}

// followListed uses a changed address from the catalog. For a configured peer, it waits until the
// peer is silent, because the configuration may be newer than the catalog.
func (hs *handshake) followListed(p *peer) {
	if p.relisted && (p.later || !hs.s.peers.reachable(p) && hs.now.Mono.Sub(hs.started) >= configuredFirst) {
		hs.setAddress(p, p.listed)
	}
}

func (hs *handshake) setAddress(p *peer, address string) {
	p.relisted = false
	if address == "" || address == p.node.Address {
		return
	}
	p.node.Address = address
	hs.emit(Peer{p.node})
	if p.later && (p.inc.Boot == 0 || !hs.s.Ready()) { // a node without peers has no hello timer
		hs.helloAt = hs.now.Mono
	}
}
