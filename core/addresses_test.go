package core

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Every node keeps its original peer list, apart from its own entry.
func TestNodesWithOutdatedPeerListsFindEachOther(t *testing.T) {
	r := newRig(t, 3, Limits{})
	told, moved := map[*Shard]map[model.NodeID]string{}, map[model.NodeID]string{}
	r.stop = func(n *rigNode, e Effect) bool {
		if p, ok := e.(Peer); ok {
			if told[n.s] == nil {
				told[n.s] = map[model.NodeID]string{}
			}
			told[n.s][p.Node.ID] = p.Node.Address
		}
		return false
	}
	r.cut = func(from, to model.NodeID) bool { return moved[to] != "" && told[r.nodes[from].s][to] != moved[to] }
	r.startAll()
	r.createTopic("orders", 1, 3)
	original := r.cfg.Peers
	for i, id := range r.names {
		r.nodes[id].crash()
		moved[id], r.cfg.Peers = "new "+string(id), slices.Clone(original)
		r.cfg.Peers[i].Address = moved[id]
		r.nodes[id].start()
		r.until("all nodes to reach each other and list the new address", func() bool {
			for _, from := range r.names {
				if r.nodes[from].s.Nodes()[i].Address != moved[id] || from != id && (r.cut(from, id) || r.cut(id, from)) {
					return false
				}
			}
			return true
		})
		r.publish(id, "orders", "m")
	}
}

func TestAnotherClusterCannotChangeAnAddress(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 3)
	s := r.nodes["n1"].s
	foreign := *s.founding
	foreign.Cluster++
	s.handshake.helloed(s.peers.get("n2"), &hello{address: "elsewhere", founding: &foreign})
	if got := s.peers.get("n2").node.Address; got != "n2" {
		t.Errorf("n2's address is %q", got)
	}
}

// If the metadata leader has moved too, neither node can dial the other.
func TestPeersReportTheAddressOfANodeThatCannotReachTheLeader(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 3)
	leader, _ := r.nodes["n1"].s.Replica(model.MetaGroup).LeaderNode()
	i := (slices.Index(r.names, leader) + 1) % 3
	moved := r.names[i]
	r.cut = func(from, to model.NodeID) bool {
		return from == moved && to == leader || from == leader && to == moved
	}
	r.nodes[moved].crash()
	r.cfg.Peers = slices.Clone(r.cfg.Peers)
	r.cfg.Peers[i].Address = "new"
	r.nodes[moved].start()
	r.until("the leader to learn the address", func() bool { return r.nodes[leader].s.Nodes()[i].Address == "new" })
}

// The response to a stranger's first hello is sent before its address is known, so it can be lost.
func TestJoiningNodeGreetsAMemberThatSpokeFirst(t *testing.T) {
	r := newRig(t, 2, Limits{})
	r.startAll()
	r.until("a founding", func() bool { return len(r.founded()) == 2 })
	member := r.nodes["n1"].s
	member.effects = nil
	member.handshake.sendHello(member.peers.get("n2"), true)
	greeting := Packet{From: "n1", Data: member.effects[0].(Send).Data.Join()}

	joining := New(Config{Self: "n3", Join: true, Peers: []model.Node{{ID: "n3", Address: "n3"}}})
	recovered := Recovered{Incarnation: model.Incarnation{Disk: 3, Boot: 1}}
	var err error
	if recovered.Loaded, _, err = recovered.Load("n3", Limits{}); err != nil {
		t.Fatal(err)
	}
	joining.Step(r.instant(), Start{Recovered: recovered})
	joining.Step(r.instant(), Tick{})
	joining.Step(r.instant(), greeting)

	r.now = r.now.Add(time.Second)
	for _, effect := range joining.Step(r.instant(), Tick{}) {
		if send, ok := effect.(Send); ok && send.To == "n1" {
			return
		}
	}
	t.Error("the joining node sends nothing to the only member that it knows")
}
