package core

import (
	"fmt"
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

// bootstrapWait is how long a node told to found waits for peers to say that
// they are empty and take part.
const bootstrapWait = 2 * time.Second

// maxLostFounders is how many nodes a cluster can lose at once. If its founders were no more than
// that, they can all be empty while nodes that joined later keep the cluster running.
const maxLostFounders = 2

func (s *Shard) helloed(p *peer, h *hello) {
	if err := h.check(); err != nil {
		if !p.warned {
			p.warned = true
			s.note("node %s sent an invalid handshake: %v", p.node.ID, err)
		}
		return
	}
	if h.founding != nil && s.peers.rejectNewer(p, s.supports(h.founding.Version)) {
		return
	}
	p.versions.Merge(h.versions)
	if h.answer {
		s.sendHello(p, false)
	} else {
		p.toldStop = s.stopping
		s.heartbeats.confirm(p)
	}
	s.followHello(p, h)
	if h.peers != s.peers.hash() && !p.warned && !p.later && s.founding == nil && h.founding == nil {
		p.warned = true
		s.logError("node %s has a different peer list: use the same --peers on every node", p.node.ID)
	}
	p.empty, p.cluster, p.backs = h.founding == nil, 0, h.backs
	if h.founding != nil {
		p.cluster = h.founding.Cluster
	}
	if s.founding != nil && p.cluster == s.founding.Cluster && !s.rejectOlder(p) {
		s.prepareUpgrade(p.versions.Prepared)
	}
	switch {
	case s.founding == nil && p.isBelowFloor():
		s.peers.noteBelowFloor(p)
	case s.founding == nil && h.join != nil && h.founding != nil:
		s.join(h.founding, h.join, h.version)
	case h.join != nil && h.founding != nil && h.founding.Cluster == s.founding.Cluster:
		s.beginMetaAgain(h.join, h.version)
	case s.founding == nil && h.founding != nil:
		s.joinFounding(p, h.founding)
	case s.founding != nil && h.founding == nil && !s.isFounder(p):
		s.letJoin(p)
	case s.founding == nil:
		s.maybeFound()
	case h.founding != nil && h.founding.Cluster != s.founding.Cluster:
		if slices.ContainsFunc(h.founding.Nodes, func(n model.Node) bool { return n.ID == s.cfg.Self }) {
			s.claimed(Claimed{p.node.ID, model.FormatClusterID(p.cluster)}) // it connected before the founding
		}
		if !p.warned {
			p.warned = true
			s.note("node %s belongs to another cluster (%x, this is %x): ignoring its packets",
				p.node.ID, h.founding.Cluster, s.founding.Cluster)
		}
	case h.answer && h.founding != nil && h.founding.Cluster == s.founding.Cluster && s.meta != nil &&
		!s.inCatalog(p.node.ID):
		s.tellRemoved(p)
	}
}

// joinFounding takes over a peer's founding that names this data folder.
func (s *Shard) joinFounding(p *peer, f *meta.Founding) {
	if s.named(f) {
		s.found(f)
		return
	}
	if !p.warned {
		p.warned = true
		s.info("the data directory is empty and node %s belongs to existing cluster %016x: "+
			"waiting to join it with new replicas", p.node.ID, f.Cluster)
	}
}

// named says whether a founding names this data folder.
func (s *Shard) named(f *meta.Founding) bool {
	return slices.ContainsFunc(f.Nodes, func(n model.Node) bool { return n.ID == s.cfg.Self && n.Disk == s.self.Disk })
}

// isFounder says that a peer's folder is named by the founding: it takes the
// founding over by itself.
func (s *Shard) isFounder(p *peer) bool {
	for _, n := range s.founding.Nodes {
		if n.ID == p.node.ID && n.Disk == p.inc.Disk {
			return true
		}
	}
	return false
}

// beginMetaAgain replaces this node's replica of meta, which is out of its group
// and so cannot learn it from the catalog. One record does both: with a crash
// between two, the node would find no replica and begin as the founder it was.
func (s *Shard) beginMetaAgain(g *model.Group, version uint64) {
	m := s.byGroup[model.MetaGroup]
	id, here := s.joinsHere(g)
	if m == nil || !here || id == m.r.Self() || version <= s.seen || version <= s.meta.Catalog().Version() {
		return
	}
	s.cfg.Probe.Hit(probe.MetaBeginsAgain)
	s.endMember(m)
	s.createMember(*g, version)
	s.version = s.meta.Catalog().Version()
}

// check refuses what no node says: it would be founded or joined for good.
func (h *hello) check() error {
	if h.founding != nil {
		if err := h.founding.Validate(); err != nil {
			return err
		}
	}
	if g := h.join; g != nil && (h.founding == nil || g.ID != model.MetaGroup || g.Kind != model.GroupMeta ||
		len(g.Replicas) == 0) {
		return fmt.Errorf("group %d of kind %d is not a meta group that can be joined", g.ID, g.Kind)
	}
	return nil
}

// joinsHere says which replica of a group begins here as one that joins. Taken
// for a founder it would vote with an empty log.
func (s *Shard) joinsHere(g *model.Group) (model.ReplicaID, bool) {
	r, ok := g.On(s.cfg.Self, s.self.Disk)
	return r.ID, ok && r.Joined
}

// join makes this node part of a cluster that took its folder in.
func (s *Shard) join(f *meta.Founding, g *model.Group, version uint64) {
	if _, here := s.joinsHere(g); !here {
		return
	}
	s.joiningUntil = s.now.Mono.Add(reportEvery)
	s.foundThen(f, func() { s.createMember(*g, version) })
}

// maybeFound founds when every configured peer has said that it is empty, and
// that it would found the very same cluster. An empty answer alone grows old: by
// the time it counts, its sender may have founded with others. One that would
// found this cluster can only ever have founded this one.
func (s *Shard) maybeFound() {
	if s.founding != nil || s.foundSeq != 0 || s.cfg.Join {
		return
	}
	f, missing := s.mayFound()
	backs := f.Cluster
	if missing > 0 {
		backs = 0
	}
	if backs != s.backs {
		s.backs = backs
		for _, p := range s.peers.all {
			s.sendHello(p, false)
		}
	}
	waited := s.now.Mono.Sub(s.started) >= bootstrapWait
	if missing > 0 && (!s.cfg.Bootstrap || !waited) || s.clusterThere() {
		return
	}
	if s.cfg.AwaitCluster && !waited && len(f.Nodes) <= maxLostFounders {
		s.helloAt = min(s.helloAt, s.started.Add(bootstrapWait))
		return
	}
	for _, p := range s.peers.all {
		if !p.later && missing == 0 && p.backs != backs {
			return
		}
	}
	if err := f.Validate(); err != nil {
		s.logError("cannot bootstrap the cluster: %v", err)
		return
	}
	s.found(f)
}

// clusterThere says that a peer is part of a cluster: this node, with an empty folder,
// joins it, whatever it was told to do without peers.
func (s *Shard) clusterThere() bool {
	return slices.ContainsFunc(s.peers.all, func(p *peer) bool {
		return (p.cluster != 0 || p.tooNew && !p.empty) && (!p.later || s.peers.reachable(p))
	})
}

// mayFound is what this node would found with the peers that are known to be
// empty, and how many it lacks. Who is not configured here has to join.
func (s *Shard) mayFound() (f *meta.Founding, missing int) {
	f = &meta.Founding{Nodes: []model.Node{s.selfNode()}, Coordinators: s.cfg.Coordinators, Version: s.cfg.MaxVersion}
	for _, p := range s.peers.all {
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
func (s *Shard) found(f *meta.Founding) { s.foundThen(f, func() {}) }

func (s *Shard) foundThen(f *meta.Founding, then func()) {
	if s.foundSeq != 0 {
		return
	}
	version := max(f.Version, compat.Floor) // the founding keeps the cluster's first version
	s.upgrade.Prepare(version)
	s.useVersion(version)
	rec := JournalRecord{Type: RecordBootstrap, Payload: wire.Pieces{wire.Encode(f)}}
	s.foundSeq = s.journal.append(rec, true, nil, func() {
		s.upgrade.Synced(version)
		s.founding = f
		then()
		s.begin()
		for _, p := range s.peers.all {
			s.sendHello(p, false) // who is still asking learns it at once
		}
	})
}
