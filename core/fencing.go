package core

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// fencing remembers how far each peer's data directory has come, so that an old copy of one is refused.
type fencing struct {
	*env
	s       *Shard
	lives   lives
	livesAt model.Mono // when they go to the journal
}

// remember takes up what a packet says of its sender's folder.
func (fc *fencing) remember(h *header) {
	l := fc.lives.Find(h.from.Disk)
	if l == nil {
		if fc.forgetLives(); len(fc.lives) >= maxUnused+2*len(fc.s.peers.all) {
			return
		}
		l = fc.lives.Add(h.from.Disk)
	}
	fc.livesAt = l.Observe(h.from.Boot, h.durable, fc.now.Mono, fc.livesAt)
}

// forgetLives drops folders that no node has any more.
func (fc *fencing) forgetLives() {
	inUse := map[model.DiskID]bool{}
	for _, p := range fc.s.peers.all {
		inUse[p.inc.Disk], inUse[p.registered] = true, true
	}
	for _, n := range fc.s.Nodes() {
		inUse[n.Disk] = true
	}
	fc.lives.retain(inUse)
}

// tellSetBack answers a folder that is an old copy, or the delayed packet of an
// earlier life, which then nobody hears.
func (fc *fencing) tellSetBack(p *peer, to model.Incarnation) {
	if fc.now.Mono < p.toldAt {
		return
	}
	p.toldAt = fc.now.Mono.Add(helloInterval)
	fc.cfg.Probe.Hit(probe.SetBackTold)
	var c wire.Codec
	head := fc.s.header(to)
	head.version = compat.V1 // the copy may predate an upgrade
	head.Code(&c)
	item(&c, itemSetBack)
	fc.lives.Find(to.Disk).Code(&c)
	fc.emit(Send{To: p.node.ID, Data: c.Sealed(), Control: true})
}

// toldSetBack ends this node: it has promised what it no longer knows of.
func (fc *fencing) toldSetBack(p *peer, l *life) {
	s := fc.s
	if !l.Beats(s.self, s.journal.base) {
		return
	}
	fc.cfg.Probe.Hit(probe.SetBackHeard)
	s.refused = fmt.Sprintf("node %s has seen a later state of this data directory (%v; this is boot %d with %d): "+
		"it was restored from an old copy, and later writes are missing", p.node.ID, l, s.self.Starts(), s.journal.base)
}

// saveLives writes what is known to the journal. Nobody waits for it.
func (fc *fencing) saveLives() {
	fc.livesAt = model.Never
	if fc.s.founding == nil {
		return // nothing depends on this folder yet
	}
	fc.lives.Saved()
	fc.s.journal.write(JournalRecord{Type: RecordLives, Payload: wire.Pieces{wire.Encode(&fc.lives)}}, false)
}
