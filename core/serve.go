package core

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/link"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Calls of groups here, from this node's gateway and from other nodes, and the
// answers on their way back.

// callTable holds the requests that groups on this node have not answered yet.
type callTable struct {
	*env
	s       *Shard
	refs    map[group.Ref]origin
	asked   map[askKey]group.Ref
	lastRef group.Ref
}

// origin is where a group's request came from.
type origin struct {
	node   model.NodeID // this node: the gateway's ask
	ask    uint64
	member *member
	read   *call.Read // the request, if it is a read
}

type askKey struct {
	node model.NodeID
	ask  uint64
}

func (s *Shard) remoteRequest(p *peer, c *wire.Codec, delayed bool) {
	var ask uint64
	var g model.GroupID
	var body []byte
	wire.Uint(c, &ask)
	wire.Uint(c, &g)
	c.Bytes(&body)
	if c.Err != nil {
		return
	}
	req, err := call.Decode(body)
	if ask&copyAsk == 0 && !p.seen[callLane(ask, req, len(body))].take(ask) {
		return
	}
	if _, open := s.calls.asked[askKey{p.node.ID, ask}]; open {
		return // a duplicate of a copy request that is still being served
	}
	if err != nil {
		s.peers.respond(p.node.ID, ask, nil, model.Errorf(model.Unimplemented, "node %s: %v", s.cfg.Self, err))
		return
	}
	// The client may have given up and made later changes through another node. If it has not, the gateway tries again.
	if delayed && ask&copyAsk == 0 && call.PropertiesOf(req).Durable() {
		s.peers.respond(p.node.ID, ask, nil, model.Reasoned(model.FailedPrecondition, model.ReasonNotLeader, retryHint,
			"the request was delayed on its way to node %s", s.cfg.Self))
		return
	}
	if s.watchServer.Serve(p.node.ID, ask, req) {
		return
	}
	s.calls.deliver(origin{node: p.node.ID, ask: ask}, g, req)
}

func (s *Shard) remoteResponse(p *peer, c *wire.Codec) {
	var ask uint64
	var err *model.Error
	var body []byte
	wire.Uint(c, &ask)
	call.CodeError(c, &err)
	c.Bytes(&body)
	if c.Err != nil {
		return
	}
	if ask&probeAsk == probeAsk {
		p.link.Confirm(link.Mark(ask &^ probeAsk))
		return
	}
	var resp call.Response
	if err == nil {
		r, derr := call.Decode(body)
		if derr != nil {
			err = model.Errorf(model.Internal, "response from node %s: %v", p.node.ID, derr)
		}
		resp = r
	}
	s.ownCalls.answered(ask, p.node.ID, resp, err)
}

// deliver hands a request to a group here; a group that is not here has no leader here either.
func (ct *callTable) deliver(o origin, g model.GroupID, req call.Request) {
	m := ct.s.byGroup[g]
	if m == nil {
		ct.replyOrigin(o, nil, model.Reasoned(model.FailedPrecondition, model.ReasonNotLeader, retryHint,
			"node %s has no replica of group %d", ct.cfg.Self, g))
		return
	}
	if g == model.MetaGroup && (recoveryHost{gateHost{ct.s}}).serve(o, m, req) {
		return
	}
	if t, ok := req.(*call.TransferLeader); ok {
		ct.transfer(o, m, t.To)
		return
	}
	if read, ok := req.(*call.Read); ok && o.ask&fetchAsk == fetchAsk {
		ct.s.reader.serveFetch(o, m, read)
		return
	}
	if _, ok := req.(*call.ReportDamage); ok {
		m.takeDamageReport(o.node)
		ct.replyOrigin(o, nil, nil)
		return
	}
	if _, ok := req.(*call.DescribeTier); ok {
		resp, err := ct.s.tiering.describe(m)
		ct.replyOrigin(o, resp, err)
		return
	}
	if r, ok := req.(*call.Restore); ok {
		resp, err := ct.s.tiering.restore(m, r)
		ct.replyOrigin(o, resp, err)
		return
	}
	if m.r.Transferring() || (ct.s.stopping || ct.s.journal.disk.Hangs) && m.r.Leading() && ct.s.peers.hasSuccessor(m) {
		ct.replyOrigin(o, nil, m.NotLeader()) // a moment later another leads
		return
	}
	if g == model.MetaGroup && m.r.Leading() && ct.s.undoesRemoval(o.node, req) {
		ct.replyOrigin(o, &call.Done{}, nil)
		return
	}
	if g == model.MetaGroup && ct.s.placement.intercept(o, m, req) {
		return
	}
	if _, ok := req.(*call.Locate); ok && m.g.group.Kind == model.GroupCoordinator && m.r.Leading() {
		ct.replyOrigin(o, &call.Located{Missing: ct.s.peers.missing(m)}, nil) // it has replicas, although no offsets
		return
	}
	if a, ok := req.(*call.Append); ok && m.r.Leading() && !m.isRetry(a) { // else another may have room
		err := cmp.Or(ct.s.tiering.refuseIfEnding(m), ct.s.disks.room(m, a.Batch), ct.s.peers.linkRoom(m, len(a.Batch)))
		if err != nil {
			ct.replyOrigin(o, nil, err)
			return
		}
	}
	if t, ok := req.(*call.Transfer); ok && m.r.Leading() {
		if err := m.checkDestinations(t); err != nil {
			ct.replyOrigin(o, nil, err)
			return
		}
	}
	if len(ct.refs) >= call.Room(4*ct.cfg.Limits.Requests, req) {
		ct.replyOrigin(o, nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, retryHint,
			"node %s has %d requests waiting", ct.cfg.Self, len(ct.refs)))
		return
	}
	ct.lastRef++
	o.member = m
	o.read, _ = req.(*call.Read)
	if f, ok := req.(*call.FollowerRead); ok {
		o.read = &f.Read
	}
	if o.read != nil && o.node != ct.cfg.Self {
		o.read.Unjoined = true // the result is only encoded
	}
	ct.refs[ct.lastRef] = o
	ct.asked[askKey{o.node, o.ask}] = ct.lastRef
	m.machine.Handle(m, ct.lastRef, req)
	ct.s.runQueue.touch(m)
}

// transfer hands a group's leadership to its replica on a node.
func (ct *callTable) transfer(o origin, m *member, to model.NodeID) {
	if !m.r.Leading() {
		if n, ok := m.r.LeaderNode(); ok && n == to {
			ct.replyOrigin(o, nil, nil) // it leads already
			return
		}
		ct.replyOrigin(o, nil, m.NotLeader())
		return
	}
	for _, r := range m.r.Group().Replicas {
		switch {
		case r.Node != to:
			continue
		case ct.s.avoids(to):
			ct.replyOrigin(o, nil, refuseUnfit(to))
		case r.ID == m.r.Self() || m.r.TransferTo(r.ID):
			ct.replyOrigin(o, nil, nil)
		default:
			ct.replyOrigin(o, nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, retryHint,
				"the replica on node %s is not up to date, or publishes are in flight; try again", to))
		}
		return
	}
	ct.replyOrigin(o, nil, model.Errorf(model.FailedPrecondition, "node %q holds no replica of the group", to))
}

func (ct *callTable) replyRef(ref group.Ref, resp call.Response, err *model.Error) {
	o, ok := ct.refs[ref]
	if !ok {
		return
	}
	if r, ok := resp.(*call.ReadResult); ok && err == nil {
		ct.s.work.Charge(r.Size())
		if !ct.admitRead(ref, o, r.Size()) {
			return
		}
	}
	ct.forgetRef(ref, o)
	if l, ok := resp.(*call.Located); ok && err == nil {
		l.Missing = o.member.withDamaged(ct.s.peers.missing(o.member))
		l.Warnings = append(ct.s.reader.damageWarnings(o.member), l.Warnings...)
	}
	ct.replyOrigin(o, resp, err)
}

// missing are the nodes of a group led here whose replicas lack something, or which are not
// heard: by so many its copies are fewer right now.
func (ps *peerSet) missing(m *member) (out []model.NodeID) {
	if !m.r.Leading() {
		return nil
	}
	// Each node asks this of all its leaders every second. The live followers of a settled one have its whole log.
	isSettled := !m.awake && !m.dirty && m.r.Group().Change.ID == 0
	for _, r := range m.r.Group().Replicas {
		if r.ID == m.r.Self() {
			continue
		}
		p := ps.get(r.Node)
		isThere := p.acceptsCalls() && p.inc.Disk == r.Disk
		inSync := isThere && ((isSettled && p.isLive() && m.r.Has(r.ID)) || m.r.InSync(r.ID))
		if !inSync {
			out = append(out, r.Node)
		}
	}
	return out
}

func (ct *callTable) forgetRef(ref group.Ref, o origin) {
	delete(ct.refs, ref)
	delete(ct.asked, askKey{o.node, o.ask})
}

func (ct *callTable) withdrawn(k askKey) {
	ref, ok := ct.asked[k]
	if !ok {
		return
	}
	o := ct.refs[ref]
	ct.forgetRef(ref, o)
	o.member.machine.Cancel(o.member, ref)
	ct.s.runQueue.touch(o.member)
}

func (ct *callTable) replyOrigin(o origin, resp call.Response, err *model.Error) {
	if o.node == ct.cfg.Self {
		ct.s.ownCalls.answered(o.ask, ct.cfg.Self, resp, err)
		return
	}
	ct.s.peers.respond(o.node, o.ask, resp, err)
}

func (ps *peerSet) respond(to model.NodeID, ask uint64, resp call.Response, err *model.Error) {
	body := wire.Codec{Buf: ps.callBuf[:0]}
	if err == nil {
		if resp == nil {
			resp = &call.Empty{}
		}
		if _, ok := resp.(*call.ReadResult); ok {
			body.Split = wire.SplitBytes // batches never change, so the packet can refer to them
		}
		call.EncodeTo(&body, resp)
	}
	c := ps.to(ps.get(to), callLane(ask, resp, body.Len()))
	if c == nil {
		return
	}
	item(c, itemResponse)
	wire.Uint(c, &ask)
	call.CodeError(c, &err)
	c.Concat(body.Pieces())
}

// forgetAsks drops what a node's former life asked: its next life counts its
// asks anew, and must not get answers to questions it did not ask.
func (ct *callTable) forgetAsks(n model.NodeID) {
	ct.s.watchServer.Forget(n)
	var asks []uint64
	for k := range ct.asked { // order: sorted below
		if k.node == n {
			asks = append(asks, k.ask)
		}
	}
	slices.Sort(asks)
	for _, ask := range asks {
		ct.withdrawn(askKey{n, ask})
	}
}

// window remembers which of the newest ids were taken. The network may repeat a
// packet; a call without a producer's sequence must still be made once. An id
// too old to be remembered counts as taken.
type window struct {
	high uint64
	bits [windowIDs / 64]uint64
}

const windowIDs = 4096

// take says whether the id is new, and remembers it.
func (w *window) take(id uint64) bool {
	if id+windowIDs <= w.high {
		return false
	}
	for ; w.high < id; w.high++ {
		if id-w.high > windowIDs {
			*w = window{high: id - windowIDs}
		}
		next := w.high + 1
		w.bits[next%windowIDs/64] &^= 1 << (next % 64)
	}
	bit := uint64(1) << (id % 64)
	if w.bits[id%windowIDs/64]&bit != 0 {
		return false
	}
	w.bits[id%windowIDs/64] |= bit
	return true
}
