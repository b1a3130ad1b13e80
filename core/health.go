package core

import (
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/liveness"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// Health is one node's view of the cluster, for metrics, logs and readiness.
// It shares no memory with the shard.
type Health struct {
	MetadataLeader model.NodeID // empty if unknown
	// CaughtUp is Shard.CaughtUp.
	CaughtUp bool
	// AwaitsStore means that the node has started without the cluster's object store, or has not checked its store yet.
	AwaitsStore bool
	Peers       []PeerHealth
	// Groups are those that are placed on this node or that it reports.
	Groups []GroupHealth
}

// PeerHealth describes another member of the cluster.
type PeerHealth struct {
	ID model.NodeID
	Up bool
	// Lag is the number of committed entries that the peer lacks in the groups led by this node.
	Lag uint64
	// State is unknown, live, one_way, silent, closed or stalled. Failures counts how often it has ceased to be live.
	State    string
	Failures uint64
	// LinkCut means that the peer is not Up for this node, although other nodes reach it.
	LinkCut bool
}

func (p *peer) describeLiveness(h PeerHealth) PeerHealth {
	var state liveness.Peer
	if p != nil {
		state = p.liveness
		h.LinkCut = p.cut.IsCut()
		h.Up = h.Up && !h.LinkCut
	}
	h.State, h.Failures = state.State().String(), state.Failures()
	return h
}

// GroupHealth describes one raft group.
type GroupHealth struct {
	ID        model.GroupID
	Kind      model.GroupKind
	Topic     string
	Partition model.Partition

	// While nodes agree on which of them are up, one node reports these for each group: its leader,
	// else its first available replica, else the first node that is up. Leaderless implies UnderReplicated.
	UnderReplicated, Leaderless bool
	// Required means that the group counts on a replica on this node, and has a quorum to bring it up to date.
	Required bool

	// Replica is the local replica, which the remaining fields describe; 0 if there is none.
	Replica            model.ReplicaID
	Leading, HasLeader bool
	// Applied and LeaderCommit are raft indexes. The replica is behind while Applied is lower.
	Applied, LeaderCommit uint64
	Elections             uint64 // won since the replica started
	partition.Usage
}

// OwnerTopic returns Topic, or the topic that it belongs to if it is hidden.
func (g *GroupHealth) OwnerTopic() string {
	owner := strings.TrimSuffix(g.Topic, model.ChunkTopicName(""))
	return strings.TrimSuffix(owner, model.StagingName(""))
}

// Health takes time proportional to the number of groups in the cluster. It changes no state.
func (s *Shard) Health() (h Health) {
	catalog := s.Catalog()
	if catalog == nil {
		for _, p := range s.peers.all {
			h.Peers = append(h.Peers, p.describeLiveness(PeerHealth{ID: p.node.ID, Up: s.peers.isUp(p)}))
		}
		return h
	}
	h.CaughtUp = s.CaughtUp() && catalog.ClusterVersion() >= compat.Floor
	h.AwaitsStore = s.awaitsStore()
	h.MetadataLeader, _ = gateHost{s}.Leader(model.MetaGroup)
	scan := healthScan{s: s, firstUp: s.cfg.Self, lag: map[model.NodeID]uint64{},
		disks: map[model.NodeID]model.DiskID{s.cfg.Self: s.self.Disk}}
	for _, n := range catalog.Nodes() {
		if p := s.peers.get(n.ID); s.peers.isUp(p) {
			scan.disks[n.ID], scan.firstUp = p.inc.Disk, min(scan.firstUp, n.ID)
		} else if p != nil && p.cut.IsCut() { // it runs, and reports its own groups
			scan.disks[n.ID], scan.firstUp = n.Disk, min(scan.firstUp, n.ID)
		}
	}
	h.Groups = make([]GroupHealth, 0, len(s.members))
	for _, g := range catalog.Groups() {
		if gh := scan.group(catalog, g); gh.Replica != 0 || gh.Required || gh.Leaderless {
			h.Groups = append(h.Groups, gh)
		}
	}
	for _, n := range catalog.Nodes() {
		if n.ID != s.cfg.Self {
			peer := PeerHealth{ID: n.ID, Up: scan.disks[n.ID] != 0, Lag: scan.lag[n.ID]}
			h.Peers = append(h.Peers, s.peers.get(n.ID).describeLiveness(peer))
		}
	}
	return h
}

type healthScan struct {
	s       *Shard
	disks   map[model.NodeID]model.DiskID // of the nodes that are up
	firstUp model.NodeID
	lag     map[model.NodeID]uint64
}

func (c *healthScan) available(r model.Replica) bool { return r.Disk != 0 && c.disks[r.Node] == r.Disk }

// reporter returns the node that reports g while it has no leader.
func (c *healthScan) reporter(g *model.Group) model.NodeID {
	for _, r := range g.Replicas {
		if c.available(r) && (!g.Change.Removed || g.Change.Remove != r.ID) {
			return r.Node
		}
	}
	if c.available(g.Change.Add) {
		return g.Change.Add.Node
	}
	return c.firstUp
}

// mayMissLeader reports whether the other replicas have a quorum, whose leader can be behind a cut link.
func (c *healthScan) mayMissLeader(g *model.Group) bool {
	isCutOff := func(r model.Replica) bool {
		p := c.s.peers.get(r.Node)
		return p != nil && p.cut.IsCut()
	}
	isOther := func(r model.Replica) bool { return r.Node != c.s.cfg.Self && c.available(r) }
	return slices.ContainsFunc(g.Replicas, isCutOff) && g.GoesOnWithout(0, isOther)
}

func (c *healthScan) group(catalog call.Catalog, g *model.Group) GroupHealth {
	h := GroupHealth{ID: g.ID, Kind: g.Kind, Partition: g.Partition}
	wanted := 0
	for _, r := range g.Replicas {
		if !r.Learner {
			wanted++
		}
		if r.Node == c.s.cfg.Self {
			h.Required = g.GoesOnWithout(0, c.available)
		}
	}
	if t, ok := catalog.TopicByID(g.Topic); ok && g.Kind == model.GroupPartition {
		h.Topic, wanted = t.Name, int(t.Settings.Replicas)
	}
	if m := c.s.byGroup[g.ID]; m != nil {
		leader, known := m.r.LeaderNode()
		h.Replica, h.Leading, h.HasLeader = m.r.Self(), m.r.Leading(), known && c.disks[leader] != 0
		h.Applied, h.LeaderCommit, h.Elections = m.r.Applied(), m.r.LeaderCommit(), m.r.ElectionsWon()
		if p, ok := m.machine.(*partition.Machine); ok {
			h.Usage = p.Usage()
		}
		h.UnderReplicated = h.Leading && c.currentVoters(m) < wanted
	}
	if !h.HasLeader && c.reporter(g) == c.s.cfg.Self && !c.mayMissLeader(g) {
		h.Leaderless, h.UnderReplicated = true, true
	}
	return h
}

// currentVoters counts the voters that are available and up to date, and adds up the followers' lag.
func (c *healthScan) currentVoters(leader *member) int {
	count := 1
	leader.r.Followers(func(r model.Replica, lag uint64, currentVoter bool) {
		c.lag[r.Node] += lag
		if currentVoter && c.s.peers.replicaIsUp(r) {
			count++
		}
	})
	return count
}
