package core

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/upgrade"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// handshake exchanges hellos with the other nodes, and keeps their addresses current.
type handshake struct {
	*env
	s       *Shard
	helloAt model.Mono
	// When meta is told that this node serves elsewhere than the catalog says.
	announceAt model.Mono
}

// hello introduces a node: its incarnation is in the header.
type hello struct {
	answer   bool // please answer
	peers    uint64
	address  string
	backs    uint64         // empty: the cluster this node would found; 0: none yet
	founding *meta.Founding // nil: my folder is empty
	join     *model.Group   // the meta group, for one that was let join,
	version  uint64         // as of this version of the catalog

	versions upgrade.Advertisement // zero: a version 1 release
}

func (h *hello) Code(c *wire.Codec) {
	c.Bool(&h.answer)
	wire.Uint(c, &h.peers)
	wire.String(c, &h.address)
	wire.Uint(c, &h.backs)
	founded := h.founding != nil
	c.Bool(&founded)
	if founded {
		if c.Decoding {
			h.founding = &meta.Founding{}
		}
		h.founding.Code(c)
	}
	join := h.join != nil
	c.Bool(&join)
	if join {
		if c.Decoding {
			h.join = &model.Group{}
		}
		meta.CodeGroup(c, h.join)
		wire.Uint(c, &h.version)
	}
	// A version 1 node handles the hello and then stops at this unknown item.
	if c.Decoding && len(c.Buf) > 0 && c.Buf[0] == itemVersions || h.versions.Supported > compat.V1 {
		wire.Uint(c, new(itemVersions))
		h.versions.Code(c)
	}
}

// hello goes to every peer not known yet, and to all from an empty node until it is
// part of a cluster, and from one that was started until it knows a leader: it may be
// here with a folder whose replicas were replaced, so that nobody sends to it. One that
// shares no group with this node has nothing to say by itself, and is asked in time to
// count as reachable.
func (hs *handshake) hello() {
	s := hs.s
	hs.helloAt = model.Never
	lost := !s.Ready()
	for _, p := range s.peers.all {
		hs.followListed(p)
		// One whose stream was lost may have nothing to say by itself, and is
		// passed over by the gateway until it is heard.
		known := p.inc.Boot != 0 && !p.isClosed()
		due, next := !known && (!p.later || p.node.Address != "") || lost, helloInterval
		if known && !lost {
			due, next = !p.liveness.HeardWithin(hs.now.Mono, reachableFor/2), reachableFor/4
			due = due || p.versions.Prepared < s.upgrader.upgrade.Advertisement().Prepared
			// Only a hello says that these have ended, and hellos can be lost or reordered.
			due = due || s.fitness.unfit || s.unfit(p.node.ID) || p.empty
		}
		if due && p.absent && !lost {
			// The metadata leader's heartbeats find it when it returns.
			if hs.now.Mono < p.probeAt {
				hs.helloAt = min(hs.helloAt, p.probeAt)
				continue
			}
			p.probeAt = hs.now.Mono.Add(bootstrapWait / 2) // before a wiped founder creates another cluster
		}
		if due {
			hs.sendHello(p, true)
		}
		if due || known {
			hs.helloAt = min(hs.helloAt, hs.now.Mono.Add(next))
		}
	}
	if s.founding == nil {
		s.bootstrap.maybeFound()
	}
}

func (hs *handshake) sendHello(p *peer, answer bool) { hs.sendHelloWith(p, answer, nil) }

func (hs *handshake) sendHelloWith(p *peer, answer bool, join *model.Group) {
	c := wire.NewSplit()
	head := hs.helloHeader()
	head.Code(&c)
	hs.putHello(&c, p, answer, join)
	hs.emit(Send{To: p.node.ID, Data: c.Sealed(), Control: true})
}

func (hs *handshake) helloHeader() header {
	head := hs.s.header(model.Incarnation{})
	head.version = compat.V1 // every release reads hellos
	return head
}

func (hs *handshake) putHello(c *wire.Codec, p *peer, answer bool, join *model.Group) {
	s := hs.s
	item(c, itemHello)
	h := hello{answer: answer, peers: s.peers.hash(), address: s.selfNode().Address, backs: s.bootstrap.backs,
		founding: s.founding, join: join, versions: s.upgrader.upgrade.Advertisement()}
	h.versions.NoStore = s.fitness.noStore
	if join != nil {
		h.version = s.meta.Catalog().Version()
	} else if s.placement.active() && p.cluster == s.founding.Cluster && !p.isClosed() {
		// A member reads only the cluster's id and version. All pairs of nodes exchange hellos, so
		// listing the founders would make each node's traffic quadratic. No receiver can adopt
		// the shortened founding, because it names only the sender. A peer whose connection broke may
		// have been wiped, and needs the list to notice that it belongs here.
		h.founding = new(*s.founding)
		h.founding.Nodes = []model.Node{s.selfNode()}
	}
	h.Code(c)
}

func (hs *handshake) helloed(p *peer, h *hello) {
	s := hs.s
	if err := h.check(); err != nil {
		if !p.warned {
			p.warned = true
			hs.note("node %s sent an invalid handshake: %v", p.node.ID, err)
		}
		return
	}
	if h.founding != nil && s.peers.rejectNewer(p, s.upgrader.supports(h.founding.Version)) {
		return
	}
	p.versions.Merge(h.versions)
	if h.answer {
		hs.sendHello(p, false)
	} else {
		p.toldStop = s.stopping
		s.heartbeats.confirm(p)
	}
	hs.followHello(p, h)
	if h.peers != s.peers.hash() && !p.warned && !p.later && s.founding == nil && h.founding == nil {
		p.warned = true
		hs.logError("node %s has a different peer list: use the same --peers on every node", p.node.ID)
	}
	p.empty, p.cluster, p.backs = h.founding == nil, 0, h.backs
	if h.founding != nil {
		p.cluster = h.founding.Cluster
	}
	if s.founding != nil && p.cluster == s.founding.Cluster && !s.upgrader.rejectOlder(p) {
		s.upgrader.prepareUpgrade(p.versions.Prepared)
	}
	switch {
	case s.founding == nil && p.isBelowFloor():
		s.peers.noteBelowFloor(p)
	case s.founding == nil && h.join != nil && h.founding != nil:
		s.bootstrap.join(h.founding, h.join, h.version)
	case h.join != nil && h.founding != nil && h.founding.Cluster == s.founding.Cluster:
		s.bootstrap.beginMetaAgain(h.join, h.version)
	case s.founding == nil && h.founding != nil:
		s.bootstrap.joinFounding(p, h.founding)
	case s.founding != nil && h.founding == nil && !s.bootstrap.isFounder(p):
		hs.letJoin(p)
	case s.founding == nil:
		s.bootstrap.maybeFound()
	case h.founding != nil && h.founding.Cluster != s.founding.Cluster:
		if slices.ContainsFunc(h.founding.Nodes, func(n model.Node) bool { return n.ID == hs.cfg.Self }) {
			s.claimed(Claimed{p.node.ID, model.FormatClusterID(p.cluster)}) // it connected before the founding
		}
		if !p.warned {
			p.warned = true
			hs.note("node %s belongs to another cluster (%x, this is %x): ignoring its packets",
				p.node.ID, h.founding.Cluster, s.founding.Cluster)
		}
	case h.answer && h.founding != nil && h.founding.Cluster == s.founding.Cluster && s.meta != nil &&
		!s.inCatalog(p.node.ID):
		s.tellRemoved(p)
	}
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

// announce tells meta where this node serves while the catalog has another
// address for it: it was started at a new one.
func (hs *handshake) announce() {
	s := hs.s
	hs.announceAt = model.Never
	self := s.selfNode()
	for _, n := range s.Nodes() {
		if n.ID == self.ID && n.Disk == self.Disk && n.Address != self.Address && self.Address != "" {
			hs.announceAt = hs.now.Mono.Add(reportEvery)
			s.ownCalls.askMeta(&call.JoinNode{Node: self.ID, Disk: self.Disk, Address: self.Address})
		}
	}
}
