package world

import (
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	probeAddressChanged = "node started at a new address"
	probeDiscovery      = "joining node told of a member"
)

// addresses models the peer transport, which tries the configured and the learned address of a peer.
type addresses struct {
	own                 string // empty until the node has moved
	configured, learned map[model.NodeID]string
}

func (w *World) addressOf(id model.NodeID) string {
	if i := slices.Index(w.IDs, id); i >= 0 && i < len(w.Nodes) && w.Nodes[i].book.own != "" {
		return w.Nodes[i].book.own
	}
	return string(id) + ":7070"
}

func (n *Node) canDial(id model.NodeID) bool {
	to := n.World.Node(id)
	switch {
	case to == nil:
		return false
	case to.book.own == "":
		return n.book.configured[id] != "" || n.book.learned[id] != ""
	}
	return n.book.configured[id] == to.book.own || n.book.learned[id] == to.book.own
}

func (n *Node) runsAsMember() bool { return n.Up && n.Host != nil && n.Host.Shard().Catalog() != nil }

// usesJoin reports whether the node is started with --join instead of --peers.
func (n *Node) usesJoin() bool {
	return n.World.Opts.Operator.Discover > 0 && n.Index >= n.World.Opts.Nodes
}

// knowsAMember reports whether the node can reach another one without an address that it may not
// have stored yet. Otherwise, nobody could learn its new address.
func (n *Node) knowsAMember() bool {
	others := slices.DeleteFunc(slices.Clone(n.World.Nodes), func(o *Node) bool { return o == n || o.Harm.Retired })
	return len(others) == 0 || slices.ContainsFunc(others, func(o *Node) bool {
		return o.book.own == "" || slices.Contains(n.World.peersOf(n), o.ID)
	})
}

// isLastContact reports whether a move of this node would cut off another, whose own move is not complete: the
// catalog does not have its address yet, and it has no other node's. The manual says to move one node at a time.
func (n *Node) isLastContact() bool {
	w := n.World
	others := slices.DeleteFunc(slices.Clone(w.Nodes), func(o *Node) bool { return o == n || o.Harm.Retired })
	for _, moved := range others {
		if moved.book.own == "" || slices.Contains(w.peersOf(n), moved.ID) {
			continue
		}
		isListed := func(m *model.Node) bool { return m.ID == moved.ID && m.Address == moved.book.own }
		isContact := func(o *Node) bool {
			return o != moved && (moved.canDial(o.ID) || slices.ContainsFunc(o.Host.Shard().Catalog().Nodes(), isListed))
		}
		if !slices.ContainsFunc(others, isContact) {
			return true
		}
	}
	return false
}

// configurePeers returns the peer list for a start, and may first move the node. Nodes move one at a time.
func (n *Node) configurePeers() (peers []model.Node) {
	w := n.World
	absent := func(other *Node) bool { return other != n && !other.Harm.Retired && !other.runsAsMember() }
	if every := w.Opts.Operator.Readdress; every > 0 && n.Boot > 1 && n.Boot%every == 0 &&
		!slices.ContainsFunc(w.Nodes, absent) && n.knowsAMember() && !n.isLastContact() {
		n.book.own = fmt.Sprintf("%s-%d:7070", n.ID, n.Boot)
		w.Fault(n.ID, KindNotice, "moves to %s", n.book.own)
		w.Probe(probeAddressChanged)
	}
	n.book.configured, n.book.learned = map[model.NodeID]string{}, map[model.NodeID]string{}
	for _, id := range w.peersOf(n) {
		if id == n.ID || !n.usesJoin() {
			n.book.configured[id] = w.addressOf(id)
			peers = append(peers, model.Node{ID: id, Address: w.addressOf(id)})
		}
	}
	return peers
}

// discoverPeers tells a node that uses --join of one member at a time, until it knows a leader.
func (n *Node) discoverPeers() {
	if !n.usesJoin() {
		return
	}
	w := n.World
	w.Loop.After(max(w.Opts.Operator.Discover, time.Millisecond), n.live(func() {
		if n.Host.Shard().Ready() {
			return
		}
		if member := w.Nodes[n.rand.IntN(len(w.Nodes))]; member != n && !member.Harm.Retired {
			found := core.PeerFound{Node: model.Node{ID: member.ID, Address: w.addressOf(member.ID)}}
			w.Probe(probeDiscovery)
			n.enter(kindLane, xxhash.Sum64String(found.Node.Address), func() { n.Host.Step(found) })
		}
		n.discoverPeers()
	}))
}

// refusedAsForeign models the handshake between nodes of two clusters. The connection is refused,
// and the other node learns whether the caller lists it as a member.
func (n *Node) refusedAsForeign(to *Node) bool {
	if !n.Harm.Unchecked && !to.Harm.Unchecked || !to.Up || n.World.Net.IsCut(n.ID, to.ID) {
		return false
	}
	own, joined := n.Host.Shard().ClusterID()
	if other, ok := to.Host.Shard().ClusterID(); !joined || !ok || own == other {
		return false
	}
	if slices.ContainsFunc(n.Host.Shard().Nodes(), func(m *model.Node) bool { return m.ID == to.ID }) {
		claim := core.Claimed{By: n.ID, Cluster: model.FormatClusterID(own)}
		n.World.Loop.After(time.Millisecond, to.live(func() { to.enter(kindLane, own, func() { to.Host.Step(claim) }) }))
	}
	return true
}
