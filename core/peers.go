package core

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/internal/link"
	"github.com/tapedeck/tapedeck/core/internal/liveness"
	"github.com/tapedeck/tapedeck/core/internal/upgrade"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/wire"
)

// peer is another node as seen from here.
type peer struct {
	node       model.Node
	inc        model.Incarnation // zero: unknown
	empty      bool              // it said so, in the incarnation above
	cluster    uint64            // that it is part of, as it said then; 0: none
	backs      uint64            // the cluster it would found, as it said then
	since      model.Mono        // first packet of the incarnation above
	registered model.DiskID      // its folder as the catalog names it
	listed     string            // its address in the catalog
	advertised string            // its address in its last hello
	relisted   bool              // listed is more recent than node.Address
	later      bool              // not configured: it joined
	joinAt     model.Mono        // meta is not asked again to let it join before
	toldAt     model.Mono        // it is not told again before that its folder is an old copy
	seen       [lanes]window     // ids of requests taken from this incarnation
	warned     bool              // its configuration was complained of
	damaged    bool              // a packet that arrived damaged was told of
	diskLow    bool              // it said so last
	stopping   bool              // the same
	room       diskspace.Room    // the same
	isSaving   bool              // see finalBackup
	toldStop   bool              // it answered since this node is stopping
	wall       model.Wall        // its wall clock when last heard
	wrongClock bool              // see wallClock.compare
	tells      [lanes]link.Notices

	liveness liveness.Peer
	cut      liveness.Link
	link     peerLink
	reads    readWindow

	addedAt model.Mono // 0 if it is configured
	sign    peerSign

	hasRack bool       // in the catalog
	absent  bool       // the catalog lists it as unreachable
	probeAt model.Mono // the next hello while it is absent

	versions       upgrade.Advertisement // of the incarnation above
	tooNew, tooOld bool                  // the version mismatch was logged
	// packetVersion is the highest that the incarnation above has used while this node was in no cluster. Such a node
	// uses no version itself, but a response can need that of its request.
	packetVersion compat.Version
}

// peerSet holds the other nodes and assembles the packets for them.
type peerSet struct {
	*env
	local interface {
		header(to model.Incarnation) header
	}
	heartbeats *heartbeats
	watches    *watch.Server

	all     []*peer    // by name
	tellAt  model.Mono // when appends that wait are looked at
	callBuf callBuffer

	packetsDamaged, packetsTooNew uint64 // dropped since the start

	lastLargeMessage, piecesSent uint64 // since the start
}

const (
	helloInterval = 200 * time.Millisecond
	reachableFor  = 5 * time.Second
	packetBytes   = 4 << 20 // a packet this large is sent off within the step
)

// Kinds of items in a packet. Numbers are part of the format.
const (
	itemHello    uint8 = 1
	itemRaft     uint8 = 2
	itemRequest  uint8 = 3
	itemResponse uint8 = 4
	itemCancel   uint8 = 5
	itemSetBack  uint8 = 6
	itemRemoved  uint8 = 7
	itemVersions uint8 = 8 // only directly after a hello
	itemPiece    uint8 = 9 // from cluster version 5, like the later ones
	itemPieceAck uint8 = 10
	itemLost     uint8 = 11 // the receiver's data directory was declared lost

	itemHeartbeat uint8 = 12 // from cluster version 6, like the later ones
	itemFollowed  uint8 = 13 // the receiver's claims that the sender follows
	itemReleased  uint8 = 14 // those of them that have ended

	itemStalledHeartbeat uint8 = 15 // from cluster version 7, like the later ones
	itemProbe            uint8 = 16
	itemProbeAck         uint8 = 17
	itemLinks            uint8 = 18
)

// header precedes a packet's items; a checksum follows them.
type header struct {
	from, to model.Incarnation // to is zero in a packet that holds but a hello
	wall     model.Wall
	// The sender's journal: its last record when this life began, and the highest
	// one known durable. Counted over all lives.
	base, durable uint64
	low           bool // the sender's disk is nearly full
	stopping      bool // the sender is about to stop, or its disk hangs: others are to lead

	room     diskspace.Room // since version 3
	isSaving bool           // since version 8; see finalBackup

	version compat.Version // needed to read the packet's items
}

func (h *header) Code(c *wire.Codec) {
	h.version = compat.Packet.Code(c, h.version)
	wire.Uint(c, &h.from.Disk)
	wire.Uint(c, &h.from.Boot)
	wire.Uint(c, &h.to.Disk)
	wire.Uint(c, &h.to.Boot)
	wire.Int(c, &h.wall)
	wire.Uint(c, &h.base)
	wire.Uint(c, &h.durable)
	c.Bool(&h.low)
	c.Bool(&h.stopping)
	if h.version >= compat.V3 {
		wire.Uint(c, &h.room)
	}
	if h.version >= compat.V8 {
		c.Bool(&h.isSaving)
	}
}

// header is of a packet to the given incarnation.
func (s *Shard) header(to model.Incarnation) header {
	return header{from: s.self, to: to, wall: s.clock.steady(s.now), base: s.journal.base, durable: s.journal.durable,
		low: s.disks.diskLow, stopping: s.stopping || s.journal.disk.Hangs, room: s.disks.space.Room(),
		isSaving: s.tiering.final.isSaving, version: s.upgrader.upgrade.Directory().InUse}
}

func (ps *peerSet) find(n model.NodeID) (int, bool) {
	return slices.BinarySearchFunc(ps.all, n, func(p *peer, n model.NodeID) int { return compare(p.node.ID, n) })
}

func (ps *peerSet) get(n model.NodeID) *peer {
	i, ok := ps.find(n)
	if !ok {
		return nil
	}
	return ps.all[i]
}

// to returns the packet being put together for a peer whose incarnation is
// known, or nil: what would be sent to an unknown one is lost like on a cut link.
func (ps *peerSet) to(p *peer, on lane) *wire.Codec {
	if p == nil || p.inc.Boot == 0 {
		return nil
	}
	out := &p.link.out[on]
	if n := out.Len(); n >= packetBytes || n > 0 && ps.cfg.Choice.Rare(choice.PacketEnds) {
		ps.sendPacket(p, on)
	}
	if out.Len() == 0 {
		*out = wire.NewSplit()
		h := ps.local.header(p.inc)
		h.version = max(h.version, p.packetVersion)
		h.Code(out)
	}
	return out
}

func (ps *peerSet) sendPacket(p *peer, on lane) {
	out := &p.link.out[on]
	if out.Len() == 0 {
		return
	}
	if on == dataLane {
		p.link.backlog.Add(out.Len())
	}
	ps.emit(Send{To: p.node.ID, Data: link.Seal(out), Control: on == controlLane})
	*out = wire.Codec{}
}

func (ps *peerSet) flush() {
	for _, p := range ps.all {
		ps.flushLink(p)
	}
}

// callBuffer is reused to encode requests and responses. A packet copies a body that fits
// into it; a larger body is in memory of its own, to which the packet may refer.
type callBuffer [wire.SplitBytes - 1]byte

func item(c *wire.Codec, kind uint8) { c.Buf = append(c.Buf, kind) }

// sendRaft lets commit notices and repeated acknowledgements wait for a packet that goes anyway.
func (ps *peerSet) sendRaft(g model.GroupID, to model.Replica, m *pb.Message, isRepeatedAck bool) {
	p := ps.get(to.Node)
	if p == nil || p.inc.Disk != to.Disk {
		return // a wiped node is not the replica this message is for
	}
	if t := m.GetType(); (t == pb.MsgApp || t == pb.MsgAppResp) && ps.cfg.Timing.Tell >= 0 {
		waiting := &p.tells[raftLane(m)]
		isNotice := t == pb.MsgApp && len(m.GetEntries()) == 0
		isAwaited := g == model.MetaGroup || (isNotice && ps.watches.Watches(to.Node, g))
		if (isNotice || isRepeatedAck) && !isAwaited && !ps.cfg.Choice.Rare(choice.TellNow) {
			ps.tellAt = min(ps.tellAt, waiting.Hold(g, m, ps.now.Mono.Add(ps.noticeDelay(p, isNotice))))
			return
		}
		waiting.Drop(g)
	}
	ps.putRaft(p, g, m)
}

// noticeDelay is how long a message may wait for a packet. Consumers at other nodes wait for a follower's commit
// index only if they read in its rack.
func (ps *peerSet) noticeDelay(p *peer, isCommitNotice bool) time.Duration {
	if isCommitNotice && p.hasRack {
		return ps.cfg.Timing.Tell
	}
	return max(ps.cfg.Timing.Tell, ps.cfg.Timing.Heartbeat)
}

// tellAll sends what waited for its time. The alarm stays when what it was for is
// gone: moving it with each message would cost more than a tick for nothing.
func (ps *peerSet) tellAll() {
	ps.tellAt = model.Never
	for _, p := range ps.all {
		for on := range lanes {
			ps.tellAt = min(ps.tellAt, ps.putNotices(p, on, ps.now.Mono))
		}
	}
}

// putNotices adds the notices that are due by a moment to a packet, and returns when the next one is.
func (ps *peerSet) putNotices(p *peer, on lane, by model.Mono) model.Mono {
	return p.tells[on].Flush(by, func(g model.GroupID, m *pb.Message) { ps.putRaft(p, g, m) })
}

func (ps *peerSet) putRaft(p *peer, g model.GroupID, m *pb.Message) {
	if c := ps.to(p, raftLane(m)); c != nil {
		item(c, itemRaft)
		wire.Uint(c, &g)
		(&replica.Message{Message: m}).Code(c)
	}
}

// hash is of the configured names: nodes that disagree must not found together.
func (ps *peerSet) hash() uint64 {
	names := []model.NodeID{ps.cfg.Self}
	for _, p := range ps.all {
		if !p.later {
			names = append(names, p.node.ID)
		}
	}
	slices.Sort(names)
	var b []byte
	for _, n := range names {
		b = append(append(b, n...), 0)
	}
	return xxhash.Sum64(b)
}

// packet takes a peer's packet. One that is not what was sent is as good as lost:
// the network's own checksums are weak, and a flipped bit in an entry would be
// journaled, applied, and part this replica from the others. What does not decode
// though it is whole, is dropped from there on: a peer's bug.
func (s *Shard) packet(from model.NodeID, data []byte) {
	body, whole := wire.Unseal(data)
	if !whole {
		s.peers.packetDamaged(from)
		return
	}
	s.verifiedPacket(from, body)
}

func (s *Shard) verifiedPacket(from model.NodeID, body []byte) {
	s.in = wire.Codec{Buf: body, Decoding: true}
	c := &s.in
	var h header
	h.Code(c)
	p := s.peers.get(from)
	if s.peers.rejectNewer(p, cmp.Or(c.Err, s.upgrader.supports(h.version))) || c.Err != nil ||
		h.from.Boot == 0 || h.from.Disk == 0 {
		return
	}
	if p == nil {
		if p = s.stranger(from); p == nil {
			return
		}
	}
	if s.recovery.IsLost(h.from.Disk) {
		recoveryHost{gateHost{s}}.tellLost(p, h.from, c)
		return
	}
	if s.fencing.lives.Find(h.from.Disk).Beats(h.from, h.base) {
		s.fencing.tellSetBack(p, h.from)
		return
	}
	if !s.incarnation(p, h.from) {
		return
	}
	s.fencing.remember(&h)
	delayed := p.link.delay.Observe(s.now.Mono, h.wall)
	s.heartbeats.heard(p)
	if !s.peers.outdatedStatus(p, &h) {
		beginsToStop := h.stopping && !p.stopping
		p.wall, p.diskLow, p.stopping, p.link.statusAt = h.wall, h.low, h.stopping, s.now.Mono
		p.room = cmp.Or(h.room, p.room)                  // a hello states none
		p.isSaving = h.isSaving || h.version < compat.V8 // a hello cannot deny it, so the next heartbeat does
		if beginsToStop {
			s.tiering.reviewFinalBackup()
		}
	}
	s.handshake.takeBack(p)
	s.handshake.relayAddress(p)
	if h.to != s.self && h.to != (model.Incarnation{}) {
		s.cfg.Probe.Hit(probe.FormerLife)
		s.handshake.sendHello(p, false) // it speaks to a former life of this node
		return
	}
	if s.founding == nil && h.version > p.packetVersion {
		s.peers.flushLink(p) // an unfinished packet has the older header
		p.packetVersion = h.version
	}
	if s.founding != nil && !s.upgrader.useVersion(h.version) {
		s.handshake.sendHello(p, true) // the response shows whether this node's own cluster was upgraded
		return
	}
	for len(c.Buf) > 0 {
		kind := c.Buf[0]
		c.Buf = c.Buf[1:]
		// A release below the floor drops this node's responses. As a leader, it would hold up its groups here.
		isOutdated := p.tooOld && p.versions.Supported < compat.Floor
		if kind != itemHello && (h.to != s.self || isOutdated) {
			return
		}
		s.item(p, kind, c, delayed)
		if c.Err != nil {
			s.peers.rejectNewer(p, c.Err)
			return
		}
	}
}

// packetDamaged counts a packet that arrived damaged, and tells of a peer's first.
func (ps *peerSet) packetDamaged(from model.NodeID) {
	ps.packetsDamaged++
	ps.cfg.Probe.Hit(probe.PacketDamaged)
	if p := ps.get(from); p != nil && !p.damaged {
		p.damaged = true
		ps.note("dropped a corrupt packet from node %s: check the network and both nodes' memory; "+
			"further drops are only counted in tapedeck_packets_damaged_total", from)
	}
}

// incarnation fences former lives of a peer and notices new ones.
func (s *Shard) incarnation(p *peer, inc model.Incarnation) bool {
	switch {
	case p.inc == inc:
		return true
	case p.inc.Disk == inc.Disk && inc.Boot < p.inc.Boot:
		return false
	case p.inc.Boot != 0 && p.inc.Disk != inc.Disk && inc.Disk != p.registered && s.peers.isUp(p):
		// Two folders under one name at the same time: the one that was here
		// first stays, or each would have the other's replicas replaced for ever.
		s.cfg.Probe.Hit(probe.TwoFolders)
		return false
	case p.inc.Boot != 0 && p.inc.Disk != inc.Disk && p.registered == p.inc.Disk:
		s.cfg.Probe.Hit(probe.OtherFolder)
		s.note("node %s has a different data directory (disk %x, was %x): treating it as wiped",
			p.node.ID, uint64(inc.Disk), uint64(p.inc.Disk))
	}
	if p.inc.Boot != 0 {
		s.peerDown(p.node.ID) // whatever was under way there died with it
		s.calls.forgetAsks(p.node.ID)
	}
	p.inc, p.since, p.empty, p.cluster, p.backs, p.seen = inc, s.now.Mono, false, 0, 0, [lanes]window{}
	p.tells = [lanes]link.Notices{}
	p.link.statusAt, p.room = 0, 0
	s.heartbeats.update(p, (*liveness.Peer).Restart)
	p.cut.Restart()
	p.link.delay = link.Delay{}
	p.link.sender = link.PieceSender{}
	p.link.receiver = link.PieceReceiver{}
	p.versions, p.tooNew, p.tooOld = upgrade.Advertisement{}, false, false
	p.packetVersion = 0
	return true
}

func (s *Shard) item(p *peer, kind uint8, c *wire.Codec, delayed bool) {
	switch kind {
	case itemHello:
		var h hello
		if h.Code(c); c.Err == nil {
			s.handshake.helloed(p, &h)
		}
	case itemRaft:
		var g model.GroupID
		var m replica.Message
		wire.Uint(c, &g)
		if m.Code(c); c.Err == nil {
			s.takeRaft(p, g, m)
		}
	case itemPiece:
		var piece link.Piece
		if piece.Code(c); c.Err == nil {
			s.takePiece(p, &piece)
		}
	case itemPieceAck:
		var ack link.PieceAck
		if ack.Code(c); c.Err == nil {
			p.link.sender.Ack(s.now.Mono, ack)
		}
	case itemRequest:
		s.remoteRequest(p, c, delayed)
	case itemResponse:
		s.remoteResponse(p, c)
	case itemCancel:
		var ask uint64
		wire.Uint(c, &ask)
		s.calls.withdrawn(askKey{p.node.ID, ask})
	case itemSetBack:
		var l life
		if l.Code(c); c.Err == nil {
			s.fencing.toldSetBack(p, &l)
		}
	case itemRemoved:
		var version uint64
		if wire.Uint(c, &version); c.Err == nil {
			s.toldRemoved(p, version)
		}
	case itemProbe:
		var on lane
		if codeProbe(c, &on, new([]byte)); c.Err == nil {
			s.heartbeats.acknowledgeProbe(p, on)
		}
	case itemProbeAck:
		var on lane
		if codeProbe(c, &on, new([]byte)); c.Err == nil {
			s.heartbeats.update(p, func(l *liveness.Peer) { l.Prove(s.now.Mono, on) })
		}
	case itemLinks:
		var report liveness.Report
		if report.Code(c); c.Err == nil {
			s.heartbeats.receiveReport(p, report)
		}
	case itemHeartbeat, itemStalledHeartbeat:
		beat := liveness.Heartbeat{Stalled: kind == itemStalledHeartbeat}
		if beat.Code(c); c.Err == nil {
			s.heartbeats.receive(p, beat)
		}
	case itemFollowed:
		var followed []liveness.Claim
		if liveness.CodeClaims(c, &followed); c.Err == nil {
			s.heartbeats.compare(p, followed)
		}
	case itemReleased:
		var released []liveness.Claim
		if liveness.CodeClaims(c, &released); c.Err == nil {
			s.heartbeats.release(p, released)
		}
	case itemLost:
		s.refused = fmt.Sprintf("%s, as node %s says", LostCause, p.node.ID)
	default:
		c.Fail(fmt.Errorf("packet item %d %w", kind, wire.ErrNewer))
	}
}

func (s *Shard) takeRaft(p *peer, g model.GroupID, m replica.Message) {
	if _, err := m.ClusterVersion(g); s.peers.rejectNewer(p, err) || p.liveness.IsStalled() {
		return
	}
	mb := s.byGroup[g]
	if mb != nil && uint64(mb.r.Self()) == m.GetTo() && mb.r.From(m.GetFrom(), p.node.ID, p.inc.Disk) &&
		!s.disks.overfull(mb, m.Message) {
		mb.r.Step(m.Message)
	}
}

func (s *Shard) peerDown(n model.NodeID) {
	if p := s.peers.get(n); p != nil {
		s.heartbeats.update(p, (*liveness.Peer).Close)
		p.link.Reset()
		s.handshake.helloAt = min(s.handshake.helloAt, s.now.Mono.Add(helloInterval))
	}
	s.abandonTraffic(n)
}

// abandonTraffic treats all that was sent to a node as lost.
func (s *Shard) abandonTraffic(n model.NodeID) {
	for _, m := range s.members {
		m.r.PeerDown(n)
		if m.copying != nil && m.copying.from == n {
			m.copying.retryAt = s.now.Mono.Add(helloInterval)
		}
		s.runQueue.plan(m)
	}
	s.gate.PeerDown(n)
}

func (s *Shard) ask(to model.NodeID, ask uint64, g model.GroupID, req call.Request) {
	if to == s.cfg.Self {
		s.calls.deliver(origin{node: to, ask: ask}, g, req)
		return
	}
	p := s.peers.get(to)
	if a, ok := req.(*call.Append); ok && s.peers.congested(p, len(a.Batch)) {
		s.ownCalls.answered(ask, to, nil, s.peers.linkThrottled(to))
		return
	}
	s.peers.request(p, ask, g, req)
}

func (ps *peerSet) request(p *peer, ask uint64, g model.GroupID, req call.Request) {
	body := call.Encode(ps.callBuf[:0], req)
	if c := ps.to(p, callLane(ask, req, len(body))); c != nil {
		item(c, itemRequest)
		wire.Uint(c, &ask)
		wire.Uint(c, &g)
		c.Bytes(&body)
	}
}

// add makes room for a node that was not configured here. Its address is not
// known to the host before a Peer effect tells it.
func (ps *peerSet) add(id model.NodeID) *peer {
	p := &peer{node: model.Node{ID: id}, later: true, addedAt: ps.now.Mono}
	at, _ := ps.find(id)
	ps.all = slices.Insert(ps.all, at, p)
	return p
}
