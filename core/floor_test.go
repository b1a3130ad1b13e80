package core

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/upgrade"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// greet gives a node a hello from n2, whose data directory is 2.
func (n *rigNode) greet(h hello) {
	c := wire.Codec{}
	(&header{from: model.Incarnation{Disk: 2, Boot: 1 << 30}, wall: n.r.instant().Wall}).Code(&c)
	item(&c, itemHello)
	h.Code(&c)
	n.step(Packet{From: "n2", Data: c.Sealed().Join()})
}

func TestAnEmptyNodeStaysOutOfAClusterBelowTheFloor(t *testing.T) {
	self, other := model.Node{ID: "n1", Disk: 1}, model.Node{ID: "n2", Disk: 2}
	foundingOf := func(nodes ...model.Node) *meta.Founding {
		return &meta.Founding{Cluster: 5, Coordinators: 1, Nodes: nodes}
	}
	metadata := &model.Group{ID: model.MetaGroup, Kind: model.GroupMeta,
		Replicas: []model.Replica{{ID: 1, Node: "n2", Disk: 2}, {ID: 9, Node: "n1", Disk: 1, Joined: true}}}

	for name, h := range map[string]hello{
		"an invitation to join":    {founding: foundingOf(other), join: metadata, version: 3},
		"a founding that names it": {founding: foundingOf(self, other)},
	} {
		for _, prepared := range []compat.Version{compat.Floor - 1, compat.Floor} {
			r := newRig(t, 2, Limits{})
			n := r.nodes["n1"]
			n.start()
			h.versions = upgrade.Advertisement{Supported: compat.Latest(), Prepared: prepared}
			n.greet(h)
			r.run(time.Second)
			isBelowFloor := prepared < compat.Floor
			if staysOut := n.s.founding == nil; staysOut != isBelowFloor || n.warnsOfFloor() != isBelowFloor {
				t.Errorf("%s at version %d: it stays out: %t; its log is %q", name, prepared, staysOut, n.notes)
			}
		}
	}
}

func TestAnEmptyNodeFoundsNoClusterWithAReleaseBelowTheFloor(t *testing.T) {
	for supported, wantFounders := range map[compat.Version]int{compat.Floor - 1: 1, compat.Floor: 2} {
		r := newRig(t, 2, Limits{})
		n := r.nodes["n1"]
		n.start()
		n.greet(hello{peers: n.s.peers.hash(), versions: upgrade.Advertisement{Supported: supported}})
		f, missing := n.s.bootstrap.mayFound()
		if len(f.Nodes) != wantFounders || missing != 2-wantFounders || f.Version < compat.Floor {
			t.Errorf("with a peer of version %d, it would found %+v, and lacks %d nodes", supported, f, missing)
		}
		if n.warnsOfFloor() != (supported < compat.Floor) {
			t.Errorf("with a peer of version %d, its log is %q", supported, n.notes)
		}
	}
}

func (n *rigNode) warnsOfFloor() bool {
	return slices.ContainsFunc(n.notes, func(note string) bool {
		return strings.Contains(note, "node n2 is below cluster version 7")
	})
}
