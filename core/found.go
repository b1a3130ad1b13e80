package core

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Founding a cluster. A node with an empty folder founds only when every
// configured peer says that its folder is empty, too, and that it would found the
// same, or when told to by Config.Bootstrap and no peer is part of a cluster. What
// it founds names each node's data folder, so nodes that heard the same answers
// found the same cluster, and a node that finds itself named, by folder, in a
// peer's founding takes it over. A wiped node has a new folder id, is not named,
// and stays out: the empty voter it would otherwise play could vote committed data
// away.

// bootstrap takes a node with an empty directory into a cluster, as a founder or by joining.
type bootstrap struct {
	*env
	s        *Shard
	foundSeq uint64 // journal sequence of the founding, while under way
	backs    uint64 // the cluster this node would found with all its peers; 0: some are missing
	// joiningUntil is how long a node that has just joined ignores notices of its removal.
	joiningUntil model.Mono
}

// bootstrapWait is how long a node told to found waits for peers to say that
// they are empty and take part.
const bootstrapWait = 2 * time.Second

// maxLostFounders is how many nodes a cluster can lose at once. If its founders were no more than
// that, they can all be empty while nodes that joined later keep the cluster running.
const maxLostFounders = 2

// joinFounding takes over a peer's founding that names this data folder.
func (bs *bootstrap) joinFounding(p *peer, f *meta.Founding) {
	if bs.named(f) {
		bs.found(f)
		return
	}
	if !p.warned {
		p.warned = true
		bs.info("the data directory is empty and node %s belongs to existing cluster %016x: "+
			"waiting to join it with new replicas", p.node.ID, f.Cluster)
	}
}

// named says whether a founding names this data folder.
func (bs *bootstrap) named(f *meta.Founding) bool {
	return slices.ContainsFunc(f.Nodes, func(n model.Node) bool { return n.ID == bs.cfg.Self && n.Disk == bs.s.self.Disk })
}

// isFounder says that a peer's folder is named by the founding: it takes the
// founding over by itself.
func (bs *bootstrap) isFounder(p *peer) bool {
	for _, n := range bs.s.founding.Nodes {
		if n.ID == p.node.ID && n.Disk == p.inc.Disk {
			return true
		}
	}
	return false
}

// beginMetaAgain replaces this node's replica of meta, which is out of its group
// and so cannot learn it from the catalog. One record does both: with a crash
// between two, the node would find no replica and begin as the founder it was.
func (bs *bootstrap) beginMetaAgain(g *model.Group, version uint64) {
	s := bs.s
	m := s.byGroup[model.MetaGroup]
	id, here := bs.joinsHere(g)
	if m == nil || !here || id == m.r.Self() || version <= s.follower.seen || version <= s.meta.Catalog().Version() {
		return
	}
	bs.cfg.Probe.Hit(probe.MetaBeginsAgain)
	s.endMember(m)
	s.createMember(*g, version)
	s.follower.version = s.meta.Catalog().Version()
}

// joinsHere says which replica of a group begins here as one that joins. Taken
// for a founder it would vote with an empty log.
func (bs *bootstrap) joinsHere(g *model.Group) (model.ReplicaID, bool) {
	r, ok := g.On(bs.cfg.Self, bs.s.self.Disk)
	return r.ID, ok && r.Joined
}

// join makes this node part of a cluster that took its folder in.
func (bs *bootstrap) join(f *meta.Founding, g *model.Group, version uint64) {
	if _, here := bs.joinsHere(g); !here {
		return
	}
	bs.joiningUntil = bs.now.Mono.Add(reportEvery)
	bs.foundThen(f, func() { bs.s.createMember(*g, version) })
}

// maybeFound founds when every configured peer has said that it is empty, and
// that it would found the very same cluster. An empty answer alone grows old: by
// the time it counts, its sender may have founded with others. One that would
// found this cluster can only ever have founded this one.
func (bs *bootstrap) maybeFound() {
	s := bs.s
	if s.founding != nil || bs.foundSeq != 0 || bs.cfg.Join {
		return
	}
	f, missing := bs.mayFound()
	backs := f.Cluster
	if missing > 0 {
		backs = 0
	}
	if backs != bs.backs {
		bs.backs = backs
		for _, p := range s.peers.all {
			s.handshake.sendHello(p, false)
		}
	}
	waited := bs.now.Mono.Sub(bs.started) >= bootstrapWait
	if missing > 0 && (!bs.cfg.Bootstrap || !waited) || bs.clusterThere() {
		return
	}
	if bs.cfg.AwaitCluster && !waited && len(f.Nodes) <= maxLostFounders {
		s.handshake.helloAt = min(s.handshake.helloAt, bs.started.Add(bootstrapWait))
		return
	}
	for _, p := range s.peers.all {
		if !p.later && missing == 0 && p.backs != backs {
			return
		}
	}
	if err := f.Validate(); err != nil {
		bs.logError("cannot bootstrap the cluster: %v", err)
		return
	}
	bs.found(f)
}

// clusterThere says that a peer is part of a cluster: this node, with an empty folder,
// joins it, whatever it was told to do without peers.
func (bs *bootstrap) clusterThere() bool {
	return slices.ContainsFunc(bs.s.peers.all, func(p *peer) bool {
		return (p.cluster != 0 || p.tooNew && !p.empty) && (!p.later || bs.s.peers.reachable(p))
	})
}

// mayFound is what this node would found with the peers that are known to be
// empty, and how many it lacks. Who is not configured here has to join.
func (bs *bootstrap) mayFound() (f *meta.Founding, missing int) {
	f = &meta.Founding{Nodes: []model.Node{bs.s.selfNode()}, Coordinators: bs.cfg.Coordinators, Version: bs.cfg.MaxVersion}
	for _, p := range bs.s.peers.all {
		switch {
		case p.later:
		case p.inc.Boot != 0 && p.empty && !p.isBelowFloor():
			n := p.node
			n.Disk = p.inc.Disk
			f.Nodes = append(f.Nodes, n)
			f.Version = min(f.Version, p.versions.Supported)
		default:
			missing++
		}
	}
	slices.SortFunc(f.Nodes, func(a, b model.Node) int { return compare(a.ID, b.ID) })
	// The version is part of the id, so nodes that agree on the id agree on the version.
	f.Cluster = clusterID(f.Nodes) + uint64(f.Version-compat.V1)
	return f, missing
}

func (s *Shard) selfNode() model.Node {
	return model.Node{ID: s.cfg.Self, Disk: s.self.Disk, Address: s.cfg.ownAddress()}
}

// clusterID is a hash of the founding folders' ids: random as they are, and the
// same on every node that heard the same answers.
func clusterID(nodes []model.Node) uint64 {
	var c wire.Codec
	for i := range nodes {
		wire.String(&c, &nodes[i].ID)
		wire.Uint(&c, &nodes[i].Disk)
	}
	return xxhash.Sum64(c.Buf)
}

// found makes a founding durable; only then does this node act on it.
func (bs *bootstrap) found(f *meta.Founding) { bs.foundThen(f, func() {}) }

func (bs *bootstrap) foundThen(f *meta.Founding, then func()) {
	s := bs.s
	if bs.foundSeq != 0 {
		return
	}
	version := max(f.Version, compat.Floor) // the founding keeps the cluster's first version
	s.upgrader.upgrade.Prepare(version)
	s.upgrader.useVersion(version)
	rec := JournalRecord{Type: RecordBootstrap, Payload: wire.Pieces{wire.Encode(f)}}
	bs.foundSeq = s.journal.append(rec, true, nil, func() {
		s.upgrader.upgrade.Synced(version)
		s.founding = f
		then()
		s.begin()
		for _, p := range s.peers.all {
			s.handshake.sendHello(p, false) // who is still asking learns it at once
		}
	})
}

// followFounding creates the meta replica; the catalog it starts with names the
// other groups of the founding.
func (bs *bootstrap) followFounding() {
	s := bs.s
	for _, g := range s.founding.Groups() {
		if g.ID != model.MetaGroup {
			continue
		}
		s.createMember(g, 0)
	}
}
