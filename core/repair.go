package core

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// Damage to what is stored. A read that meets a batch that is not intact is held
// back: the batch is asked of the other replicas, one after the other, checked,
// put in its place, and the read is tried again. Replicas store equal bytes. Only
// when no other replica has it, or the disk keeps no repair, does the reader hear
// of DATA_LOSS.

// maxRepairs is how often a batch is repaired for one read.
const maxRepairs = 3

// A segment read gets sharedReadBytes divided by the number of reads in progress, and at least
// minReadBytes or one batch. Otherwise many readers would fill the memory, and queue for so long
// that all of them time out.
const (
	sharedReadBytes = 16 << 20
	minReadBytes    = 64 << 10
)

// segmentReader runs the reads of segments, the scrub, and the repairs that they lead to.
type segmentReader struct {
	*env
	s        *Shard
	reads    map[uint64]storedRead // by effect ID
	lastRead uint64
	damage   damageCount
	scrub    scrub
}

// storedRead is a read of segments under way, for the member's machine or, with
// scrubs set, for the scrub.
type storedRead struct {
	member   *member
	id       uint64 // the machine's
	scrubs   bool
	offset   model.Offset
	maxBytes int
	byTime   bool // the first batch of at or later, not the one at offset
	at       model.Wall
	mended   model.Offset // of the batch repaired for it last
	repairs  int          // of that batch
}

// repairing is a damaged batch of a group, and the reads that wait for it.
type repairing struct {
	damage  SegmentDamage
	again   bool
	tried   int    // other replicas asked so far
	ask     uint64 // under way
	from    model.NodeID
	mark    uint64     // of ask; see inTransit
	retryAt model.Mono // then the next replica is asked
	waiting []uint64   // ids of effects
}

// damageCount is since the start.
type damageCount struct {
	found, repaired, unrepaired uint64
}

func (sr *segmentReader) read(r storedRead) {
	sr.lastRead++
	r.maxBytes = min(r.maxBytes, max(sharedReadBytes/(len(sr.reads)+1), minReadBytes))
	sr.reads[sr.lastRead] = r
	sr.emitRead(sr.lastRead, &r)
}

func (sr *segmentReader) emitRead(id uint64, r *storedRead) {
	if r.byTime {
		sr.emit(ReadAt{id, r.member.id, r.at})
		return
	}
	sr.emit(Read{id, r.member.id, r.offset, r.maxBytes})
}

func (sr *segmentReader) readDone(ev *ReadDone) {
	r, ok := sr.reads[ev.ID]
	if !ok || ev.Damage != nil && sr.mayRepair(ev.ID, &r, ev.Damage) {
		return
	}
	sr.endRead(ev.ID, ev.Data, ev.Err)
}

// endRead hands a read's result to whoever asked.
func (sr *segmentReader) endRead(id uint64, data []byte, err *model.Error) {
	r := sr.reads[id]
	delete(sr.reads, id)
	if r.scrubs {
		sr.scrubbed(&r, data, err)
		return
	}
	if !r.member.gone {
		r.member.machine.ReadDone(r.member, r.id, data, err)
		sr.s.touch(r.member)
	}
}

// others are the nodes with the other replicas of a group.
func (m *member) others() (out []model.NodeID) {
	for _, r := range m.r.Group().Replicas {
		if r.ID != m.r.Self() {
			out = append(out, r.Node)
		}
	}
	return out
}

// mayRepair holds a read back until its batch is repaired; false: it never will be.
func (sr *segmentReader) mayRepair(id uint64, r *storedRead, d *SegmentDamage) bool {
	m := r.member
	switch {
	case m.gone:
		return false
	case r.repairs >= maxRepairs && r.mended == d.Offset:
		if m.lost == nil || *m.lost != d.Offset {
			m.lost = &d.Offset
			sr.damage.unrepaired++
			sr.cfg.Probe.Hit(probe.DamageNotRepaired)
			sr.logError("group %d: offset %d in segment file %s is still corrupt after %d repairs: "+
				"the disk is losing writes; replace it", m.id, d.Offset, d.File, maxRepairs)
		}
		return false
	case m.repair != nil:
		m.repair.waiting = append(m.repair.waiting, id) // meets its own damage when it is tried again
		return true
	}
	again := m.lost != nil && *m.lost == d.Offset // tried before, and told of
	if !again {
		sr.damage.found++
		sr.cfg.Probe.Hit(probe.DamageFound)
		sr.note("group %d: segment file %s is corrupt at byte %d, offset %d: %s", m.id, d.File, d.Position, d.Offset, d.Cause)
	}
	m.repair = &repairing{damage: *d, again: again, waiting: []uint64{id}, retryAt: model.Never}
	sr.askRepair(m)
	return true
}

// askRepair asks the next replica for the batch, or gives up.
func (sr *segmentReader) askRepair(m *member) {
	p := m.repair
	if sr.s.copier.asks[p.ask] != nil && sr.s.peers.inTransit(p.from, &p.mark) {
		p.retryAt = sr.now.Mono.Add(helloInterval)
		sr.s.plan(m)
		return
	}
	delete(sr.s.copier.asks, p.ask) // one that got no answer in time
	p.ask = 0
	others := m.others()
	if p.tried >= len(others) {
		sr.failRepair(m, model.Errorf(model.DataLoss, "offset %d of this partition is corrupt on node %s (segment file %s, "+
			"byte %d), and no other replica could supply it", p.damage.Offset, sr.cfg.Self, p.damage.File, p.damage.Position))
		return
	}
	p.from = others[p.tried]
	p.tried++
	p.ask, p.mark = sr.s.copier.newAsk(m, 0), 0
	p.retryAt = sr.now.Mono.Add(sr.cfg.Timing.TryTimeout)
	sr.s.ask(p.from, p.ask, m.id, sr.s.readStored(p.damage.Offset, 1))
	sr.s.plan(m)
}

// repairAnswer takes another replica's batch, checks it and has it written.
func (sr *segmentReader) repairAnswer(m *member, from model.NodeID, resp call.Response, err *model.Error) {
	p := m.repair
	r, ok := resp.(*call.ReadResult)
	if err != nil || !ok {
		sr.askRepair(m)
		return
	}
	v, perr := batch.Parse(r.Run)
	if perr != nil || v.Base() != p.damage.Offset {
		sr.note("group %d: node %s has no intact batch at offset %d either", m.id, from, p.damage.Offset)
		sr.askRepair(m)
		return
	}
	p.ask, p.retryAt = 0, model.Never
	sr.emit(SegmentRepair{m.id, v})
}

func (sr *segmentReader) repairDone(ev *RepairDone) {
	m := sr.s.byGroup[ev.Group]
	if m == nil || m.repair == nil || m.repair.ask != 0 {
		return
	}
	p := m.repair
	if ev.Err != nil {
		sr.failRepair(m, ev.Err)
		return
	}
	sr.damage.repaired++
	sr.cfg.Probe.Hit(probe.DamageRepaired)
	sr.info("group %d: offset %d in segment file %s was repaired with node %s's copy", m.id, p.damage.Offset,
		p.damage.File, p.from)
	m.repair, m.lost = nil, nil
	for _, id := range p.waiting {
		r := sr.reads[id]
		if r.mended != p.damage.Offset {
			r.mended, r.repairs = p.damage.Offset, 0
		}
		r.repairs++
		sr.reads[id] = r
		sr.emitRead(id, &r)
	}
}

// failRepair tells the readers. The next read tries again.
func (sr *segmentReader) failRepair(m *member, err *model.Error) {
	p := m.repair
	m.repair, m.lost = nil, &p.damage.Offset
	if !p.again {
		sr.damage.unrepaired++
		sr.cfg.Probe.Hit(probe.DamageNotRepaired)
		sr.logError("group %d: offset %d in segment file %s was not repaired: %v",
			m.id, p.damage.Offset, p.damage.File, err)
	}
	for _, id := range p.waiting {
		sr.endRead(id, nil, err)
	}
}

// dropRepair forgets a repair with its replica; its reads have nobody who waits.
func (sr *segmentReader) dropRepair(m *member) {
	if m.repair == nil {
		return
	}
	waiting := m.repair.waiting
	delete(sr.s.copier.asks, m.repair.ask)
	m.repair = nil
	for _, id := range waiting {
		sr.endRead(id, nil, model.Errorf(model.Unavailable, "the replica was removed"))
	}
}
