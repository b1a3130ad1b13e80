package core

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/probe"
)

// Copy, then snapshot. A partition's snapshot is small: it names offsets, but
// the messages below them live in segments. A replica that is sent one first
// copies what it lacks from the sender's segments, syncs it, and only then steps
// the message into raft. Until then its raft state is untouched: it votes with
// the log it has, and acknowledges nothing it does not hold. A crash meanwhile
// costs the copy, nothing else.

// copyAsk marks the asks of copies among this node's asks.
const copyAsk = 1 << 63

const copyBytes = 1 << 20

// copier runs the copies of all replicas.
type copier struct {
	*env
	s                 *Shard
	asks              map[uint64]*member // requests in progress
	syncs             map[uint64]*member // segment syncs in progress, by effect ID
	lastAsk, lastSync uint64
}

// newAsk registers a request to another replica, in place of an earlier one that timed out.
func (cp *copier) newAsk(m *member, replaces uint64) uint64 {
	delete(cp.asks, replaces)
	cp.lastAsk++
	cp.asks[cp.lastAsk|copyAsk] = m
	return cp.lastAsk | copyAsk
}

// retryAt continues a copy later.
func (cp *copier) retryAt(m *member, at model.Mono) {
	m.copying.retryAt = at
	cp.s.runQueue.plan(m)
}

// copying is a snapshot whose content is being fetched.
type copying struct {
	msg     *pb.Message
	from    model.NodeID
	at      model.Offset // copied so far, exclusive; written to the store
	end     model.Offset // the snapshot's high watermark
	rolls   []model.Offset
	written int64  // bytes since the last roll; a merged entry of the segment list becomes several files
	ask     uint64 // under way; 0: none
	mark    uint64 // of ask; see inTransit
	retryAt model.Mono
	waiting bool   // for the journal or for the final sync
	sync    uint64 // the final sync under way; 0: none
	rolled  bool   // a roll at the copy's end precedes that sync

	backlogEnd model.Offset // the first snapshot's end; see limitsCopy
	movedBytes uint64       // copied below it

	local [][]byte // the batches of a survivor's own snapshot; see recovery.go
}

// endsAtRoll reports whether the snapshot's active segment is empty, so that no copied batch closes the one before.
func (c *copying) endsAtRoll() bool { return slices.Contains(c.rolls, c.at) }

// mayInstall says whether a snapshot's message may be stepped now; otherwise it
// starts, or redirects, the copy of what it names.
func (cp *copier) mayInstall(m *member, msg *pb.Message) bool {
	if msg.GetSnapshot().GetMetadata().GetIndex() <= m.r.Applied() || msg.GetTerm() < m.r.View().Term {
		return true
	}
	own, ok := m.partition()
	if !ok {
		return m.incoming.decode(m, msg)
	}
	p := newPartition(m.g.group, &cp.cfg)
	if err := p.Restore(msg.GetSnapshot().GetData()); err != nil {
		cp.note(undecodableSnapshot, m.id, err)
		return false
	}
	c := m.copying
	node, ok := m.r.NodeOf(msg.GetFrom())
	if !ok {
		return false
	}
	switch {
	case c == nil:
		cp.cfg.Probe.Hit(probe.CopyBegun)
	case c.from != node:
		cp.cfg.Probe.Hit(probe.CopyRedirected)
		c.mark = 0 // it was a position on another link
	}
	if c == nil {
		c = &copying{at: own.HighWatermark(), backlogEnd: p.HighWatermark()}
		if m.resetAt != nil {
			c.at = max(c.at, *m.resetAt)
		}
		c.at = max(c.at, m.storedTo)
		m.copying = c
	}
	c.msg, c.from, c.end = msg, node, p.HighWatermark()
	c.rolls = c.rolls[:0]
	for _, seg := range p.Segments() {
		c.rolls = append(c.rolls, seg.Base)
	}
	if p.LocalStart() > c.at {
		cp.resetStore(m, p.LocalStart())
		return false
	}
	if cp.s.disks.diskLow && !m.emptying && p.LocalStart() > markOf(m.id, own, m.resetAt).Start {
		cp.trimStore(m, p.LocalStart())
	}
	if c.ask == 0 && !c.waiting {
		cp.copyMore(m)
	}
	return false
}

// trimStore deletes what the leader has deleted, ahead of the snapshot that says so: the copy may
// need that space. As with any drop, the files go after the next checkpoint.
func (cp *copier) trimStore(m *member, start model.Offset) {
	cp.cfg.Probe.Hit(probe.StoreTrimmed)
	m.resetAt = &start
	if start == m.copying.at {
		m.SegmentRoll(start)
	}
	m.SegmentDrop(start)
}

// resetStore empties the store, since the leader has nothing to close the gap
// with. The journal learns of it first: recovery must not miss what is gone.
func (cp *copier) resetStore(m *member, at model.Offset) {
	if m.emptying {
		return // a later message says how far to go
	}
	cp.cfg.Probe.Hit(probe.StoreEmptied)
	c := m.copying
	delete(cp.asks, c.ask)
	c.waiting, c.at, c.ask, c.sync = true, at, 0, 0
	c.retryAt = model.Never
	m.emptying = true
	rec := JournalRecord{Type: RecordReset, Group: m.id, Index: uint64(at)}
	cp.s.journal.append(rec, true, nil, func() {
		if m.gone {
			return
		}
		m.emptying, m.copying.waiting = false, false
		if p, _ := m.partition(); p.HighWatermark() >= at {
			// Its log had entries up to there, which a slow disk kept from being applied: the
			// store has no gap, and what it holds is in the state by now. A recovery that finds
			// the record in the journal has these entries, too.
			cp.cfg.Probe.Hit(probe.StoreCaughtUp)
			m.copying.at = p.HighWatermark()
			cp.copyMore(m)
			return
		}
		m.resetAt, m.storedTo = &at, at
		cp.emit(SegmentReset{Group: m.id, At: at})
		cp.copyMore(m)
	})
}

// copyMore asks the sender for the next stretch, or finishes.
func (cp *copier) copyMore(m *member) {
	c := m.copying
	if c.waiting {
		c.retryAt = model.Never
		return
	}
	if c.msg.GetSnapshot().GetMetadata().GetIndex() <= m.r.Applied() {
		cp.endCopy(m) // another leader still had the entries
		return
	}
	cp.storeLocal(m)
	if c.ask != 0 && c.at < c.end && cp.s.peers.inTransit(c.from, &c.mark) {
		cp.retryAt(m, cp.now.Mono.Add(helloInterval))
		return
	}
	if cp.s.disks.behind || c.at < c.end && cp.s.disks.space.Exhausted(cp.now.Mono) {
		cp.retryAt(m, cp.now.Mono.Add(helloInterval))
		return
	}
	if at := cp.s.placement.copyAt; cp.now.Mono < at && cp.s.placement.limitsCopy(m) {
		cp.retryAt(m, at)
		return
	}
	if c.at >= c.end {
		c.rolled = c.endsAtRoll()
		if c.rolled {
			cp.emit(SegmentRoll{m.id, c.at})
		}
		c.waiting = true
		c.retryAt = model.Never
		cp.lastSync++
		c.sync = cp.lastSync
		cp.syncs[cp.lastSync] = m
		cp.emit(SegmentSync{cp.lastSync, m.id})
		return
	}
	c.ask, c.mark = cp.newAsk(m, c.ask), 0
	c.retryAt = cp.now.Mono.Add(cp.cfg.Timing.TryTimeout)
	cp.s.ask(c.from, c.ask, m.id, readStored(c.at, cp.s.placement.copySize(m)))
	cp.s.runQueue.plan(m)
}

// readStored returns the request for another replica's stored batches.
func readStored(offset model.Offset, maxBytes uint32) *call.Read {
	return &call.Read{Offset: offset, MaxBytes: maxBytes, Stored: true}
}

// copied takes a stretch. Batches are checked before they are kept.
func (cp *copier) copied(ask uint64, resp call.Response, err *model.Error) {
	m := cp.asks[ask]
	delete(cp.asks, ask)
	if m == nil || m.gone || m.copying == nil || m.copying.ask != ask {
		return
	}
	c := m.copying
	c.ask = 0
	was := c.at
	r, ok := resp.(*call.ReadResult)
	if err != nil && cp.passLostRange(m, err) {
		cp.copyMore(m)
		return
	}
	if err != nil || !ok {
		cp.retryAt(m, cp.now.Mono.Add(helloInterval))
		return
	}
	for run := r.Run; len(run) > 0; {
		v, perr := batch.Parse(run)
		if perr != nil {
			cp.note("group %d: node %s sent a corrupt batch at offset %d: %v", m.id, c.from, c.at, perr)
			break
		}
		run = run[len(v):]
		if v.Base() == c.at && v.Next() <= c.end {
			if !cp.s.disks.reserveReplicated(uint64(len(v))) {
				break
			}
			if slices.Contains(c.rolls, v.Base()) || c.written >= cp.cfg.Limits.SegmentBytes {
				c.written = 0
				cp.emit(SegmentRoll{m.id, v.Base()})
			}
			cp.emit(SegmentAppend{m.id, v})
			cp.s.placement.chargeCopy(m, len(v))
			c.at = v.Next()
			c.written += int64(len(v))
			m.storedTo = c.at
			if cp.cfg.Choice.Rare(choice.CopyEndsEarly) {
				break
			}
		}
	}
	if c.at == was { // it has nothing to give at the moment
		cp.retryAt(m, cp.now.Mono.Add(helloInterval))
		return
	}
	cp.copyMore(m)
}

// segmentDone ends a copy: what the snapshot names is on disk.
func (cp *copier) segmentDone(ev SegmentDone) {
	m := cp.syncs[ev.ID]
	delete(cp.syncs, ev.ID)
	if m == nil || m.gone || m.copying == nil || m.copying.sync != ev.ID {
		return
	}
	c := m.copying
	c.waiting, c.sync = false, 0
	hasMovedOn := c.at < c.end || (c.endsAtRoll() && !c.rolled) // a newer snapshot has arrived meanwhile
	if ev.Err != nil || hasMovedOn {
		cp.retryAt(m, cp.now.Mono.Add(helloInterval))
		return
	}
	cp.endCopy(m)
	m.r.Install(c.msg)
	cp.s.runQueue.touch(m)
}

// endCopy forgets a copy and its open request, whose response may never arrive.
func (cp *copier) endCopy(m *member) {
	if m.copying != nil {
		delete(cp.asks, m.copying.ask)
		m.copying = nil
	}
}

func (m *member) partition() (*partition.Machine, bool) {
	p, ok := m.machine.(*partition.Machine)
	return p, ok
}

// markOf is where the stored segments begin and end for certain: with what the
// state names, or higher up if they were emptied to begin there.
func markOf(g model.GroupID, p *partition.Machine, reset *model.Offset) SegmentMark {
	if reset != nil {
		return SegmentMark{g, *reset, max(*reset, p.HighWatermark())}
	}
	return SegmentMark{g, p.LocalStart(), p.HighWatermark()}
}

// settleReset ends a reset that the state accounts for: the log's start comes up to it
// by a snapshot, or by entries, when another leader still had them.
func (m *member) settleReset() {
	if m.resetAt == nil {
		return
	}
	if p, ok := m.partition(); ok && p.LocalStart() >= *m.resetAt {
		m.resetAt = nil
	}
}
