package core

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/recovery"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file connects core/internal/recovery to the shard.

// recoveryAsk marks the requests of a recovery among this node's asks.
const recoveryAsk = copyAsk | 1<<59

// LostCause begins the cause of a Refuse after a recovery. The directory can have messages that the cluster lacks.
const LostCause = RemovedCause + ": a recovery has declared its data directory lost"

// recoveryHost implements recovery.Host.
type recoveryHost struct{ gateHost }

func (h recoveryHost) Wall() model.Wall         { return h.s.clock.steady(h.s.now) }
func (h recoveryHost) Uptime() time.Duration    { return h.s.now.Mono.Sub(h.s.started) }
func (h recoveryHost) Disk() model.DiskID       { return h.s.self.Disk }
func (h recoveryHost) NextGroup() model.GroupID { return h.s.meta.NextGroup() }
func (h recoveryHost) Groups() []model.GroupID  { return h.s.Replicas() }
func (h recoveryHost) Store() *tier.Service     { return h.s.tiering.service }
func (h recoveryHost) Warn(text string)         { h.s.note("%s", text) }

// Contact implements gateway.Host.
func (h gateHost) Contact(n model.NodeID) call.Contact {
	s := h.s
	if n == s.cfg.Self {
		return call.Contact{Node: n, Address: s.selfNode().Address, Disk: s.self.Disk}
	}
	p := s.peers.get(n)
	if p == nil {
		return call.Contact{Node: n}
	}
	c := call.Contact{Node: n, Address: p.node.Address}
	isHeard := p.liveness.HeardWithin(s.now.Mono, recovery.Silence)
	isForeign := p.cluster != 0 && s.founding != nil && p.cluster != s.founding.Cluster
	switch {
	case isHeard && isForeign:
		c.Sign = "a node of that name runs in another cluster"
	case isHeard && p.inc.Disk != 0:
		c.Disk, c.Empty = p.inc.Disk, p.empty
		c.Sign = s.peers.whyUnusable(p)
	default:
		c.Sign = s.peers.signOfLife(p)
	}
	return c
}

func (h recoveryHost) Peers() (names []model.NodeID) {
	for _, p := range h.s.peers.all {
		names = append(names, p.node.ID)
	}
	return names
}

func (h recoveryHost) Connect(n model.Node) time.Duration {
	s := h.s
	if p := s.peers.get(n.ID); p == nil || p.node.Address == "" {
		s.handshake.peerFound(n)
	}
	if p := s.peers.get(n.ID); p != nil {
		return s.now.Mono.Sub(max(p.addedAt, s.started))
	}
	return h.Uptime()
}

func (h recoveryHost) Ask(n model.NodeID, id uint64, req call.Request) {
	h.s.ask(n, id|recoveryAsk, model.MetaGroup, req)
}

func (h recoveryHost) UseVersion(v compat.Version) bool {
	h.s.upgrader.prepareUpgrade(v)
	return h.s.upgrader.useVersion(v)
}

func (h recoveryHost) Damaged() (ranges []call.DamagedRange) {
	for _, r := range h.s.reader.ranges {
		ranges = append(ranges, call.DamagedRange{Group: r.member.id, From: r.from, To: r.end})
	}
	return ranges
}

func (h recoveryHost) Verify(g model.GroupID) bool { return h.s.reader.verifyReplica(h.s.byGroup[g]) }

func (h recoveryHost) Propose(command call.Request, done func(call.Response, *model.Error)) {
	h.s.ownCalls.startAsk(groupAsk{then: done}, model.MetaGroup, command)
}

func (h recoveryHost) Replica(g model.GroupID) recovery.Replica {
	if m := h.s.byGroup[g]; m != nil {
		return survivor{m}
	}
	return nil
}

// serve responds to the calls of a recovery, and reports whether the request is one.
func (h recoveryHost) serve(o origin, m *member, req call.Request) bool {
	s := h.s
	switch req := req.(type) {
	case *call.InspectNode:
		resp, err := s.recovery.Inspect(req)
		s.calls.replyOrigin(o, resp, err)
	case *call.LeadRecovery:
		reply := h.replyLater(o)
		s.recovery.Lead(o.node, req, func(plan *call.RecoveryPlan, err *model.Error) { reply(plan, err) })
	case *call.RecoverCluster: // for the recorded losses
		if !m.Leading() {
			s.calls.replyOrigin(o, nil, m.NotLeader())
			break
		}
		reply := h.replyLater(o)
		isWaiting := func() bool { return true } // without lost nodes, the reply comes at once
		s.recovery.Recover(req, isWaiting, func(status *call.RecoveryStatus, err *model.Error) { reply(status, err) })
	default:
		return false
	}
	return true
}

func (h recoveryHost) replyLater(o origin) func(call.Response, *model.Error) {
	caller := h.incarnationOf(o.node)
	return func(resp call.Response, err *model.Error) {
		// A node that has restarted uses the same numbers for other requests.
		if h.incarnationOf(o.node) == caller {
			h.s.calls.replyOrigin(o, resp, err)
		}
	}
}

// Recover implements gateway.Host.
func (h gateHost) Recover(req *call.RecoverCluster, isWaiting func() bool,
	reply func(*call.RecoveryStatus, *model.Error)) {
	h.s.recovery.Recover(req, isWaiting, reply)
}

func (h recoveryHost) incarnationOf(n model.NodeID) model.Incarnation {
	if p := h.s.peers.get(n); p != nil {
		return p.inc
	}
	return model.Incarnation{}
}

// followCatalog also stops a node that has replicated the entry which declares it lost.
func (h recoveryHost) followCatalog() {
	h.s.recovery.CatalogChanged()
	if h.s.recovery.IsLost(h.s.self.Disk) {
		h.s.refused = LostCause
	}
}

// tellLost answers a packet from a lost data directory. items is the rest of the packet.
func (h recoveryHost) tellLost(p *peer, to model.Incarnation, items *wire.Codec) {
	s := h.s
	if len(items.Buf) > 0 && items.Buf[0] == itemLost {
		s.peers.noteSecondRecovery(p)
	}
	if s.now.Mono < p.toldAt {
		return
	}
	p.toldAt = s.now.Mono.Add(helloInterval)
	// A node that has been removed since has no address here. One that has taken over the name keeps its own.
	if len(items.Buf) > 0 && items.Buf[0] == itemHello && !s.peers.isUp(p) {
		var greeting hello
		items.Buf = items.Buf[1:]
		greeting.Code(items)
		if items.Err == nil {
			s.handshake.setAddress(p, greeting.address)
		}
	}
	var c wire.Codec
	head := s.header(to)
	head.Code(&c)
	item(&c, itemLost)
	s.emit(Send{To: p.node.ID, Data: c.Sealed(), Control: true})
}

// survivor implements recovery.Replica.
type survivor struct{ m *member }

func (v survivor) Raft() *replica.Replica { return v.m.r }
func (v survivor) Host() group.Host       { return v.m }
func (v survivor) NewMachine() recovery.Machine {
	return blankMachine(v.m.g.group, &v.m.s.cfg, v.m.s.founding)
}

func (v survivor) Files() (emptiedAt model.Offset, copying bool) {
	m := v.m
	p, ok := m.partition()
	if !ok {
		return 0, false
	}
	if m.resetAt != nil && *m.resetAt > p.Next() {
		return *m.resetAt, false
	}
	return 0, m.storedTo > p.Next()
}

func (v survivor) Busy() bool {
	m := v.m
	installing := m.copying != nil && (m.copying.waiting || m.copying.from == m.s.cfg.Self)
	// A snapshot that was just stepped becomes a write only when the replica is drained.
	return installing || m.incoming.isDecoding || m.emptying || m.dirty || m.r.Writing()
}

// Install is a copy whose batches are at hand.
func (v survivor) Install(snapshot *pb.Message, state group.Machine, batches [][]byte) {
	m, cp := v.m, &v.m.s.copier
	own, isPartition := m.partition()
	if !isPartition {
		m.r.Install(snapshot)
		return
	}
	next := state.(*partition.Machine)
	cp.endCopy(m)
	c := &copying{msg: snapshot, from: m.s.cfg.Self, at: own.Next(), end: next.Next(), retryAt: model.Never,
		local: batches}
	for _, segment := range next.Segments() {
		c.rolls = append(c.rolls, segment.Base)
	}
	m.copying = c
	if next.LocalStart() > c.at {
		cp.resetStore(m, next.LocalStart())
		return
	}
	cp.copyMore(m)
}

// storeLocal stores the batches that a copy has in memory.
func (cp *copier) storeLocal(m *member) {
	c := m.copying
	for _, b := range c.local {
		v := batch.View(b)
		if v.Base() != c.at {
			continue // the object store has it
		}
		if slices.Contains(c.rolls, v.Base()) {
			cp.emit(SegmentRoll{m.id, v.Base()})
		}
		cp.emit(SegmentAppend{m.id, v})
		c.at = v.Next()
		m.storedTo = c.at
	}
	c.local = nil
}

// Recovery returns the record of recovered quorums, as far as this node knows it. The caller must not change it.
func (s *Shard) Recovery() call.RecoveryState { return recovery.StateOf(s.Catalog()) }

// StoredMetadata describes the end of the metadata log in a stopped node's data directory.
type StoredMetadata struct {
	// Of two nodes, the one with the higher Term has the newer log, and then the one with the higher Index.
	Term, Index uint64
	LastChange  model.Wall
	Catalog     call.Catalog
}

// Metadata returns an error if the node cannot recover the metadata.
func (l *Loaded) Metadata() (StoredMetadata, error) {
	g := l.groups[model.MetaGroup]
	if g == nil {
		return StoredMetadata{}, errors.New("the directory has no cluster metadata")
	}
	_, last := g.loader.Indexes()
	replayed, _, _ := l.Replay(model.MetaGroup, last, Limits{}, &group.Offline{})
	m, ok := replayed.(*meta.Machine)
	if !ok || last == 0 {
		return StoredMetadata{}, errors.New("the directory has no complete copy of the cluster metadata")
	}
	return StoredMetadata{Term: g.loader.LastTerm(), Index: last, LastChange: meta.LogTime(m), Catalog: m.Catalog()}, nil
}
