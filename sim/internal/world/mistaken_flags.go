package world

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

const (
	probeStoreOmitted = "node starts without the object store"
	probeStoreWrong   = "node starts with another object store"
)

// FlagMistake is the operator's wrong --object-store on one node. It stays until it is corrected.
type FlagMistake struct {
	Node      *Node // nil: none has started with it
	id        model.NodeID
	store     *simstore.Store // nil: the flag is missing
	corrected bool
	rand      *random.Stream
}

// Set gives a node no store, another store, or with "same" the right one from its next start on.
func (m *FlagMistake) Set(id model.NodeID, store string) {
	m.id, m.Node, m.store = id, nil, nil
	switch store {
	case "same":
		m.id = ""
	case "other":
		m.store = simstore.New()
	}
}

// draw may make the mistake on a node that joins or restarts during the faults.
func (m *FlagMistake) draw(n *Node) {
	w := n.World
	if w.Opts.Operator.WrongStore == 0 || w.Nemesis == nil || m.id != "" || m.corrected || len(w.Nodes) < 2 {
		return
	}
	if m.rand == nil {
		m.rand = w.Stream("operator flags")
	}
	if !m.rand.Hit(w.Opts.Operator.WrongStore) {
		return
	}
	// Before the first backup, the cluster could rightly adopt another store.
	isManifest := func(o objectstore.Info) bool { return strings.Contains(o.Key, "/manifest/") }
	if m.rand.IntN(2) == 0 && slices.ContainsFunc(w.Objects.Store.Objects(""), isManifest) {
		m.Set(n.ID, "other")
	} else {
		m.Set(n.ID, "none")
	}
}

// mistakeFlags applies the mistake to each start of its node.
func (n *Node) mistakeFlags(c *node.Config) {
	w, m := n.World, &n.World.FlagMistake
	if c.ObjectStore == nil {
		return
	}
	if m.draw(n); m.id != n.ID {
		return
	}
	m.Node = n
	probe := probeStoreOmitted
	if c.ObjectStore = nil; m.store != nil {
		probe, c.ObjectStore = probeStoreWrong, m.store
	}
	w.Probe(probe)
	w.Fault(n.ID, KindNotice, "%s", probe)
}

// Correct restarts the node with the right flags, and ends such mistakes.
func (m *FlagMistake) Correct() {
	n := m.Node
	m.Set("", "same")
	if m.corrected = true; n != nil && n.Up {
		n.Stop(func() { n.StartIn(0) })
	}
}

// Replaceable reports whether another running node has a voter of the group.
func (m *FlagMistake) Replaceable(g *model.Group) bool {
	return slices.ContainsFunc(g.Replicas, func(r model.Replica) bool {
		other := m.Node.World.Node(r.Node)
		return !r.Learner && other != m.Node && other.Up && other.Host.Disk() == r.Disk
	})
}

// Mishandled names a role that the node must not have or a report that it owes, or returns "".
func (m *FlagMistake) Mishandled() string {
	n := m.Node
	cat, why := n.World.Catalog()
	if why != "" || !n.Up {
		return why
	}
	for _, g := range cat.Groups() {
		_, member := g.On(n.ID, n.Host.Disk())
		switch {
		case !member || !m.Replaceable(g):
		case n.World.LeaderOf(g.ID) == n:
			return fmt.Sprintf("unfit node: %s leads group %d without the cluster's object store", n.ID, g.ID)
		case !n.Host.Shard().Load().Unfit:
			return fmt.Sprintf("unfit node: %s does not report that it lacks the object store", n.ID)
		}
	}
	return ""
}
