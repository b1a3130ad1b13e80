package core

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/upgrade"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// floorWait holds back the start of a node whose directory is below compat.Floor; see core/internal/upgrade. It takes
// the shard's events in the meantime. No replica runs, and nothing is written.
type floorWait struct {
	*env
	s         *Shard
	recovered Recovered
	rule      upgrade.FloorWait

	helloAt  model.Mono
	obstacle string
	logged   string // the last obstacle in the log
	stopping bool
}

// newFloorWait returns nil if the node can start at once.
func newFloorWait(s *Shard, rec *Recovered) *floorWait {
	l := rec.Loaded
	// A recovery cannot wait for a majority. It raises the version in the survivor's state.
	if l.founding == nil || rec.directory().Prepared >= compat.Floor || len(rec.LostNodes) > 0 {
		return nil
	}
	w := &floorWait{env: &s.env, s: s, recovered: *rec, helloAt: s.now.Mono}
	w.rule = upgrade.FloorWait{Self: s.cfg.Self, Silence: reachableFor, AnswersDue: s.now.Mono.Add(bootstrapWait)}
	catalog := l.newestCatalog()
	metadata, _ := catalog.Group(model.MetaGroup)
	w.rule.Voters = slices.DeleteFunc(slices.Clone(metadata.Replicas), func(r model.Replica) bool { return r.Learner })
	for _, n := range catalog.Nodes() {
		w.rule.Nodes = append(w.rule.Nodes, n.ID)
		if n.ID != s.cfg.Self && s.peers.get(n.ID) == nil {
			s.handshake.setAddress(s.peers.add(n.ID), n.Address)
		}
	}
	return w
}

// step takes an event, and reports whether the node may now start.
func (w *floorWait) step(ev Event) (isOver bool) {
	switch ev := ev.(type) {
	case Packet:
		if body, whole := wire.Unseal(ev.Data); whole {
			w.packet(ev.From, body)
		}
	case VerifiedPacket:
		w.packet(ev.From, ev.Data)
	case PeerFound:
		w.s.handshake.peerFound(ev.Node)
	case DiskSpace:
		w.s.disks.diskSpace(ev)
	case Stopping:
		w.stopping = true
	case Request:
		w.emit(Reply{ID: ev.ID, Err: model.Reasoned(model.Unavailable, model.ReasonNoLeader, helloInterval,
			"node %s has not started: %s", w.cfg.Self, w.obstacle)})
	}
	if w.stopping {
		return false
	}
	w.obstacle = w.rule.Obstacle(w.now.Mono)
	if w.obstacle == "" {
		return true
	}
	if w.obstacle != w.logged && w.now.Mono >= w.rule.AnswersDue {
		w.logged = w.obstacle
		w.note("this node has not started: %s", w.obstacle)
	}
	if w.now.Mono >= w.helloAt {
		w.helloAt = w.now.Mono.Add(helloInterval)
		for _, p := range w.s.peers.all {
			w.sendHello(p, true)
		}
	}
	w.emit(Wake{w.helloAt})
	return false
}

// packet reads a hello, and drops anything else.
func (w *floorWait) packet(from model.NodeID, body []byte) {
	c := wire.Codec{Buf: body, Decoding: true}
	var head header
	head.Code(&c)
	if c.Err != nil || len(c.Buf) == 0 || c.Buf[0] != itemHello {
		return
	}
	c.Buf = c.Buf[1:]
	var h hello
	h.Code(&c)
	isForeign := h.founding != nil && h.founding.Cluster != w.recovered.Loaded.founding.Cluster
	if c.Err != nil || isForeign {
		return
	}
	p := w.s.peers.get(from)
	if p == nil {
		p = w.s.stranger(from) // a member that joined after the end of this node's log
	}
	if p == nil {
		return
	}
	if h.founding == nil {
		h.versions.Prepared = 0 // a node outside the cluster says nothing of its version
	}
	w.s.handshake.setAddress(p, h.address)
	w.rule.Heard(w.now.Mono, from, head.from, h.versions)
	if h.answer {
		w.sendHello(p, false)
	}
}

func (w *floorWait) sendHello(p *peer, answer bool) {
	rec := &w.recovered
	// Peers send no calls to a node that says that it is stopping.
	head := header{from: rec.Incarnation, wall: w.now.Wall, base: rec.Sequence, durable: rec.Sequence, stopping: true,
		version: compat.V1}
	h := hello{answer: answer, peers: w.s.peers.hash(), address: w.cfg.ownAddress(), founding: rec.Loaded.founding,
		versions: upgrade.Advertisement{Supported: w.cfg.MaxVersion, Prepared: rec.directory().Prepared}}
	c := wire.NewSplit()
	head.Code(&c)
	item(&c, itemHello)
	h.Code(&c)
	w.emit(Send{To: p.node.ID, Data: c.Sealed(), Control: true})
}
