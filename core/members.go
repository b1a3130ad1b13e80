package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/internal/liveness"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/replica"
)

// reportEvery spaces the reports of one change, and the requests to let one node join.
const reportEvery = time.Second

// carry takes the change of members that meta wants for a group one step
// further. Only the leader acts; everyone else follows the raft log.
func (s *Shard) carry(m *member) {
	c := m.r.Group().Change
	if !m.r.Leading() || s.now.Mono < m.reportAt {
		return
	}
	if c.ID == 0 {
		s.expel(m)
		return
	}
	if g := m.r.Group(); g.ChangesVote() && s.placement.active() {
		mayDemote := g.GoesOnWithout(c.Add.ID, s.peers.there(s.now.Mono.Add(-2*s.cfg.Timing.Election)))
		s.reportProgress(m, c, m.r.CarryVote(c, mayDemote))
		return
	}
	gone := s.folderGone(c.Add)
	if !gone && s.folderBack(m, c) {
		return // until takeBack has the catalog say so
	}
	if silent, lost := s.neededNow(m, c); lost {
		// Not by this leader's word alone: another may see who is there, and go on.
		m.reportAt = s.now.Mono.Add(reportEvery)
		s.cfg.Probe.Hit(probe.ReplicaNeeded)
		if c.Add.ID != 0 {
			s.note("group %d: not rebuilding the replica on node %s because the quorum needs it; "+
				"rebuild the node again when the other nodes are back", m.id, c.Add.Node)
		}
		s.ownCalls.askMeta(&call.ReportChange{Group: m.id, Change: c.ID, Cancel: true})
		return
	} else if silent {
		return // it may have missed a moment
	}
	if m.id == model.MetaGroup && (c.Removed || s.placement.rejoins(c)) {
		// The node's old replica of meta is out and hears no more of the catalog:
		// it is told here to begin its new one.
		if p := s.peers.get(c.Add.Node); p != nil {
			g := m.r.Group()
			s.handshake.sendHelloWith(p, false, &g)
		}
	}
	if c.Remove == m.r.Self() {
		// A leader does not lead its own removal while another can.
		if m.transferLeadership() {
			return
		}
		if s.leaders.electionCouldChooseWorse(m) {
			// A busy group always has proposals in flight. Let them finish, and retry at the next beat.
			m.r.PauseProposals()
			return
		}
	}
	s.reportProgress(m, c, m.r.Carry(c, c.Canceled || gone))
}

// reportProgress tells the metadata group when a change has reached a new stage.
func (s *Shard) reportProgress(m *member, c model.Change, progress replica.Progress) {
	switch progress {
	case replica.ChangePending:
		if s.cfg.Choice.Rare(choice.HandOverInMove) {
			s.leaders.handOver(m)
		}
	case replica.ChangeRemoved:
		m.reportAt = s.now.Mono.Add(reportEvery)
		s.ownCalls.askMeta(&call.ReportChange{Group: m.id, Change: c.ID, Removed: true})
	case replica.ChangeDone:
		m.reportAt = s.now.Mono.Add(reportEvery)
		s.ownCalls.askMeta(&call.ReportChange{Group: m.id, Change: c.ID})
	case replica.ChangeGivenUp:
		m.reportAt = s.now.Mono.Add(reportEvery)
		s.ownCalls.askMeta(&call.ReportChange{Group: m.id, Change: c.ID, GivenUp: true})
	}
}

// expel takes members out that nobody names: while one leader gave a change up, another may
// have carried it on by an older catalog. One that this catalog does not name and did once
// is out for good; one that it never heard of may be a later one's. Whom such a change took
// out though it stays named is replaced.
func (s *Shard) expel(m *member) {
	if s.meta == nil {
		return
	}
	g, ok := s.meta.Catalog().Group(m.id)
	if !ok || g.Change.ID != 0 {
		return
	}
	if i := slices.IndexFunc(g.Replicas, func(r model.Replica) bool { return m.r.IsOut(r.ID) }); i >= 0 {
		m.reportAt = s.now.Mono.Add(reportEvery)
		s.cfg.Probe.Hit(probe.ReplicaOut)
		s.ownCalls.askMeta(&call.ReportOut{Group: m.id, Replica: g.Replicas[i].ID})
		return
	}
	for _, id := range m.r.Members(len(g.Replicas)) {
		id := model.ReplicaID(id)
		if _, named := g.Member(id); !named && s.meta.Named(id) &&
			g.GoesOnWithout(0, s.peers.there(s.now.Mono.Add(-2*s.cfg.Timing.Election))) {
			m.r.Expel(id)
			return
		}
	}
}

// neededNow says that a replica that is to go before another has its place cannot be
// spared: so many others are silent, or lost for the time being, that the group would have
// no majority. One that is to be made anew in its own folder, and is there yet, stays then,
// and what the others need can be begun. One that nobody is to follow waits for the others,
// and lets them be replaced or taken out first.
func (s *Shard) neededNow(m *member, c model.Change) (silent, lost bool) {
	g := m.r.Group()
	i := slices.IndexFunc(g.Replicas, func(r model.Replica) bool { return r.ID == c.Remove })
	if i < 0 || c.Removed || c.Canceled || !m.r.Has(c.Remove) {
		return false, false
	}
	again := c.Add.Node == g.Replicas[i].Node && c.Add.Disk == g.Replicas[i].Disk
	if !again && c.Add.ID != 0 {
		return false, false
	}
	if m.change != c.ID {
		m.change, m.changeSeen = c.ID, s.now.Mono
	}
	// Heard since the change is known here: they may have crashed just before it was asked for.
	now := max(m.changeSeen, s.now.Mono.Add(-2*s.cfg.Timing.Election))
	return !g.GoesOnWithout(c.Remove, s.peers.there(now)), (again || s.othersNeed(&g, c.Remove)) &&
		!g.GoesOnWithout(c.Remove, s.peers.there(s.now.Mono.Add(-reachableFor)))
}

// othersNeed says that other replicas of a group are to be replaced or taken out, too.
func (s *Shard) othersNeed(g *model.Group, but model.ReplicaID) bool {
	return slices.ContainsFunc(g.Replicas, func(r model.Replica) bool {
		i := slices.IndexFunc(s.Nodes(), func(n *model.Node) bool { return n.ID == r.Node })
		if r.ID == but || i < 0 {
			return false
		}
		n := s.Nodes()[i]
		return n.Disk != r.Disk || n.Leaving || n.Draining && g.Kind != model.GroupMeta
	})
}

// giveUpStranded ends a change whose leader is no more, at the replica that it
// was to add: those who could have led went with their folders, this one has
// nothing of the group yet, and so cannot have been made a voter. One that has
// something stays: it may be the only copy left.
func (s *Shard) giveUpStranded(m *member) {
	g := m.r.Group()
	if g.Change.ID == 0 || g.Change.Add.ID != m.r.Self() || m.r.Applied() != 0 || m.id == model.MetaGroup ||
		s.now.Mono < m.reportAt || !g.Stranded(s.Nodes()) {
		return
	}
	m.reportAt = s.now.Mono.Add(reportEvery)
	s.ownCalls.askMeta(&call.ReportChange{Group: m.id, Change: g.Change.ID, GivenUp: true})
}

// folderBack says that a replica is to be replaced since its node came with another
// folder, and that the node has the former one again. To remove it all the same
// would cost a group that lacks one more replica its majority.
func (s *Shard) folderBack(m *member, c model.Change) bool {
	replicas := m.r.Group().Replicas
	i := slices.IndexFunc(replicas, func(r model.Replica) bool { return r.ID == c.Remove })
	if i < 0 || c.Add.Node != replicas[i].Node || c.Add.Disk == replicas[i].Disk {
		return false
	}
	if c.Add.Node == s.cfg.Self {
		return s.self.Disk == replicas[i].Disk
	}
	p := s.peers.get(c.Add.Node)
	return p != nil && p.inc.Disk == replicas[i].Disk && s.peers.reachable(p)
}

// folderGone says that the folder a replica was to be made in is not its node's
// any more: the node came back with another one, or left.
func (s *Shard) folderGone(r model.Replica) bool {
	if r.ID == 0 {
		return false
	}
	for _, n := range s.Nodes() {
		if n.ID == r.Node {
			return n.Disk != r.Disk
		}
	}
	return true
}

// meetNode makes sure that packets can go to a node of the cluster.
func (s *Shard) meetNode(n model.Node) {
	if n.ID == s.cfg.Self {
		if at := s.selfNode().Address; s.handshake.announceAt == model.Never && at != "" && at != n.Address {
			s.handshake.announceAt = s.now.Mono
		}
		return
	}
	p := s.peers.get(n.ID)
	if p == nil {
		p = s.peers.add(n.ID)
	}
	if p.absent && n.Health == model.NodeUp {
		s.handshake.helloAt = s.now.Mono
	}
	p.absent = n.Health != model.NodeUp
	p.hasRack = n.Rack != ""
	if p.registered != n.Disk {
		if p.inc.Disk != n.Disk && p.inc.Disk == p.registered {
			// The folder known here is no more: get to know the one that is.
			p.inc = model.Incarnation{}
			s.heartbeats.update(p, (*liveness.Peer).Restart)
			s.handshake.helloAt = s.now.Mono
		}
		p.registered = n.Disk
	}
	if p.listed != n.Address {
		p.listed, p.relisted = n.Address, true
		s.handshake.followListed(p)
	}
}

// maxStrangers bounds the peers that are neither configured nor in the catalog.
const maxStrangers = 64

// stranger takes a first packet of a node that is not known: it may want to join.
func (s *Shard) stranger(from model.NodeID) *peer {
	if model.ValidateName("node", string(from)) != nil || from == s.cfg.Self {
		return nil
	}
	strangers := func() (n int) {
		for _, p := range s.peers.all {
			if p.later {
				n++
			}
		}
		return n
	}
	if most := maxStrangers + len(s.Nodes()); strangers() >= most {
		if s.forgetStrangers(); strangers() >= most {
			return nil
		}
	}
	return s.peers.add(from)
}

// strangerFor is how long a node that is not part of the cluster is remembered in silence.
const strangerFor = time.Minute

// forgetStrangers makes room for others: nodes that were removed are strangers, too.
func (s *Shard) forgetStrangers() {
	s.peers.all = slices.DeleteFunc(s.peers.all, func(p *peer) bool {
		if !p.later || p.liveness.HeardWithin(s.now.Mono, strangerFor) || s.inCatalog(p.node.ID) {
			return false
		}
		s.calls.forgetAsks(p.node.ID)
		s.emit(Peer{model.Node{ID: p.node.ID}})
		return true
	})
}

// Nodes lists the nodes of the cluster as applied here.
func (s *Shard) Nodes() []*model.Node {
	if s.meta == nil {
		return nil
	}
	return s.meta.Catalog().Nodes()
}

// takeBack has meta follow a node that is here for good with another folder than the
// catalog's, and one that is not empty: another took its place, by mistake or since it
// was set aside, and now it is back. Its own catalog may be as old as it is, so it cannot
// ask. A late packet of a folder that is gone is not heard for that long.
func (hs *handshake) takeBack(p *peer) {
	s := hs.s
	if s.founding == nil || p.empty || p.registered == 0 || p.registered == p.inc.Disk ||
		hs.now.Mono.Sub(p.since) < reachableFor || hs.now.Mono < p.joinAt {
		return
	}
	switch p.cluster {
	case s.founding.Cluster:
		hs.askJoin(p)
	case 0: // it did not say yet
		p.joinAt = hs.now.Mono.Add(reportEvery)
		hs.sendHello(p, true)
	}
}

// letJoin answers a node with an empty folder that is not among the founders: if
// meta knows the folder already, with its replica of the meta group; else meta
// is asked to take it in.
func (hs *handshake) letJoin(p *peer) {
	s := hs.s
	if s.upgrader.rejectOlder(p) {
		return
	}
	cat := s.meta.Catalog()
	g, _ := cat.Group(model.MetaGroup)
	if r, ok := g.On(p.node.ID, p.inc.Disk); ok {
		if r.Joined {
			hs.sendHelloWith(p, false, g)
		}
		return
	}
	hs.askJoin(p)
}

// askJoin has meta take a peer in, or follow it to the folder that it has now.
func (hs *handshake) askJoin(p *peer) {
	if hs.now.Mono < p.joinAt || hs.s.upgrader.rejectOlder(p) {
		return
	}
	p.joinAt = hs.now.Mono.Add(reportEvery)
	hs.cfg.Probe.Hit(probe.NodeJoins)
	hs.s.ownCalls.askMeta(&call.JoinNode{Node: p.node.ID, Disk: p.inc.Disk, Address: p.node.Address})
}
