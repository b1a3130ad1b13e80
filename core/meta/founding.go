package meta

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Limits of a founding.
const (
	// MaxNodes keeps the meta group's replica ids below the coordinators'.
	MaxNodes = 999
	// maxCoordinators keeps their group ids below the partitions'.
	maxCoordinators = uint32(model.FirstPartitionGroup-model.FirstCoordinatorGroup) - 8
	// maxVoters of the meta group; the other nodes learn.
	maxVoters = 5
	// CoordinatorReplicas is the size of a coordinator group if there are nodes enough.
	CoordinatorReplicas = 5
)

// coordinatorReplicas is how many replicas a coordinator gets where n nodes take them:
// cursors must survive what topics can. Never four, which survive no more than three do.
func coordinatorReplicas(n int) int {
	if n == 4 {
		return 3
	}
	return min(n, CoordinatorReplicas)
}

// Founding is what a cluster begins with. Every founding node holds the same
// one and derives the same first state from it.
type Founding struct {
	Cluster      uint64       // the cluster's id, drawn at random
	Nodes        []model.Node // by id, with their disks
	Coordinators uint32       // number of coordinator groups, at least 1

	Version compat.Version // the first cluster version; 0 counts as V1
}

// Code implements wire.Coder.
func (f *Founding) Code(c *wire.Codec) {
	if compat.Founding.Code(c, f.Version) >= compat.V2 {
		codeClusterVersion(c, &f.Version)
	}
	wire.Uint(c, &f.Cluster)
	wire.Slice(c, &f.Nodes, codeNode)
	wire.Uint(c, &f.Coordinators)
}

func codeClusterVersion(c *wire.Codec, v *compat.Version) {
	if wire.Uint(c, v); c.Decoding && *v > compat.Latest() {
		c.Fail(fmt.Errorf("cluster version %d %w", *v, wire.ErrNewer))
	}
}

// codeNode codes every field of a node.
func codeNode(c *wire.Codec, n *model.Node) {
	wire.String(c, &n.ID)
	wire.Uint(c, &n.Disk)
	wire.String(c, &n.Address)
	c.Bool(&n.Draining)
	c.Bool(&n.Leaving)
}

// CodeGroup codes every field of a group.
func CodeGroup(c *wire.Codec, g *model.Group) {
	wire.Uint(c, &g.ID)
	wire.Uint(c, &g.Kind)
	wire.Uint(c, &g.Topic)
	wire.Uint(c, &g.Partition)
	wire.Slice(c, &g.Replicas, codeReplica)
	wire.Slice(c, &g.Founders, func(c *wire.Codec, id *model.ReplicaID) { wire.Uint(c, id) })
	wire.Uint(c, &g.Change.ID)
	codeReplica(c, &g.Change.Add)
	wire.Uint(c, &g.Change.Remove)
	c.Bool(&g.Change.Removed)
	c.Bool(&g.Change.Canceled)
}

func codeReplica(c *wire.Codec, r *model.Replica) {
	wire.Uint(c, &r.ID)
	wire.String(c, &r.Node)
	wire.Uint(c, &r.Disk)
	c.Bool(&r.Learner)
	c.Bool(&r.Joined)
}

// Validate says what is wrong with a founding.
func (f Founding) Validate() error {
	if n := len(f.Nodes); n < 1 || n > MaxNodes {
		return fmt.Errorf("a new cluster needs 1 to %d nodes, not %d", MaxNodes, n)
	}
	if f.Coordinators < 1 || f.Coordinators > maxCoordinators {
		return fmt.Errorf("a cluster has 1 to %d coordinator groups, not %d", maxCoordinators, f.Coordinators)
	}
	for i, n := range f.Nodes {
		if err := model.ValidateName("node", string(n.ID)); err != nil {
			return err
		}
		if i > 0 && f.Nodes[i-1].ID >= n.ID {
			return fmt.Errorf("nodes must be sorted and unique: %q follows %q", n.ID, f.Nodes[i-1].ID)
		}
		if n.Disk == 0 {
			return fmt.Errorf("node %q has no disk id", n.ID)
		}
	}
	return nil
}

// Groups derives the first groups, by id: meta on every node, then the
// coordinators, each beginning one node further than the one before it.
func (f Founding) Groups() []model.Group {
	n := len(f.Nodes)
	coordinators := coordinatorReplicas(n)
	groups := make([]model.Group, 0, 1+int(f.Coordinators))
	meta := model.Group{ID: model.MetaGroup, Kind: model.GroupMeta}
	for i, node := range f.Nodes {
		meta.Replicas = append(meta.Replicas, model.Replica{
			ID: model.ReplicaID(i + 1), Node: node.ID, Disk: node.Disk, Learner: i >= maxVoters,
		})
	}
	groups = append(groups, meta)
	for c := range int(f.Coordinators) {
		g := model.Group{ID: model.FirstCoordinatorGroup + model.GroupID(c), Kind: model.GroupCoordinator}
		for i := range coordinators {
			node := f.Nodes[(c+i)%n]
			g.Replicas = append(g.Replicas, model.Replica{
				ID: model.ReplicaID((c+1)*1000 + i + 1), Node: node.ID, Disk: node.Disk,
			})
		}
		groups = append(groups, g)
	}
	for i := range groups {
		groups[i].Founders = founders(groups[i].Replicas)
	}
	return groups
}

func founders(replicas []model.Replica) []model.ReplicaID {
	var ids []model.ReplicaID
	for _, r := range replicas {
		if !r.Learner {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// firstReplica is the first replica id that no founding group has.
func (f Founding) firstReplica() model.ReplicaID {
	return model.ReplicaID(f.Coordinators+2) * 1000
}
