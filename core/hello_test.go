package core

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// The gateway skips a peer whose stream was lost until it hears from that peer. Nodes that share no group
// exchange no heartbeats.
func TestPeerIsGreetedAfterItsStreamWasLost(t *testing.T) {
	r := newRig(t, 7, Limits{})
	r.startAll()
	r.until("a founding everywhere", func() bool { return len(r.founded()) == 7 })
	r.run(5 * time.Second)
	n := r.nodes["n7"]
	p := n.s.peers.get("n6")
	before := p.liveness.HeardAt()
	r.until("a hello from n6", func() bool { return p.liveness.HeardAt() > before })

	n.step(PeerDown{Peer: "n6"})
	if !p.isClosed() {
		t.Fatal("the peer is not marked as down")
	}
	r.run(2 * helloInterval)
	if p.isClosed() {
		t.Error("the peer is still marked as down")
	}
}

// No leader sends to a directory whose replicas were replaced, and a node without a vote starts no
// elections. Only its hellos show that it has returned.
func TestNodeRejoinsWithADirectoryWhoseReplicasWereReplaced(t *testing.T) {
	r := newRig(t, 4, Limits{})
	peers, n := r.cfg.Peers, r.nodes["n4"]
	r.cfg.Peers = peers[:3]
	for _, id := range r.names[:3] {
		r.nodes[id].start()
	}
	r.createTopic("orders", 1, 3)
	hasMetadataReplica := func() bool {
		g := r.nodes["n1"].s.mustGroup(t, model.MetaGroup)
		_, ok := g.On(n.id, n.disk)
		return ok && g.Change.ID == 0
	}
	r.cfg.Peers = peers
	n.start()
	r.until("the node to join", hasMetadataReplica)

	n.crash()
	original := *n
	n.wipe()
	n.start()
	r.until("a replica in the empty directory", hasMetadataReplica)

	n.crash()
	*n = original
	n.start()
	r.until("a replica in the original directory", hasMetadataReplica)
}
