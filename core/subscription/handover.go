package subscription

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// A fence makes the coordinator refuse a member's acks, but it does not stop the member's handlers. A member that sends
// reports therefore gets time to finish them before its messages go to another: in ordered mode when a partition moves,
// and with key ordering after a seek. Either wait ends after an ack deadline. None of this is replicated.

// serveReport extends a member's leases, and responds with its assignment.
func (m *Machine) serveReport(h host.Group, w *wait, st *subscription, ls *leadSubscription, req *call.ReportMember) {
	if err := cmp.Or(checkExtension(req.Extension), checkDrain(req.Report.Drain)); err != nil {
		m.finish(h, w, nil, err)
		return
	}
	if st.member(req.Member) == nil || ls.leavingNow(req.Member) {
		m.confirm(h, w, nil, st.sessionOver(req.Member))
		return
	}
	t := m.terms(h, st.id)
	assignment := &call.Assignment{Generation: st.generation, ValidFor: min(t.session, t.ack)}
	extended, err := m.extendLeases(h, st, ls, &req.ExtendLeases)
	if err != nil {
		m.finish(h, w, nil, err)
		return
	}
	assignment.Expired = extended.expired
	assignment.Skipped = ls.skips.list(h.Now(), t.session)
	if req.Extension != 0 {
		assignment.ValidFor = min(assignment.ValidFor, req.Extension)
	}
	if extended.expiring && st.keyed {
		assignment.ValidFor = 0 // later messages of the key, which are not listed yet, will come back with it
	}
	ls.sessions[req.Member].reports = true
	d := m.delivery(st)
	assignment.Partitions = d.report(h, req, &t)
	m.noteDrain(h, st, ls.sessions[req.Member], req)
	m.finishExtend(h, w, st, extended.entry, assignment)
	if d.awaitsMembers() || req.Report.Drain != nil {
		m.advance(h, st.id)
	}
}

// handover is the move of a partition away from a member that stays. The zero value is none.
type handover struct {
	id       call.HandoverID
	began    model.Mono
	released bool
}

func (mem *partitionMemory) isMoving() bool { return mem.handover.id != 0 }

// report takes note of what an owner's handlers may still do, and returns its partitions.
func (d *orderedDelivery) report(h host.Group, req *call.ReportMember, t *terms) []call.AssignedPartition {
	lastHeld := make(map[model.Partition]model.Offset, len(req.Offsets))
	for _, o := range req.Offsets {
		lastHeld[o.Partition] = max(lastHeld[o.Partition], o.Offset)
	}
	stale, released := setOf(req.Report.Stale), setOf(req.Report.Released)

	owned := d.ownedBy(req.Member)
	partitions := make([]call.AssignedPartition, len(owned))
	for i, p := range owned {
		mem := d.at(p)
		if knowsFence := req.Report.Generation >= mem.fence; knowsFence {
			last, holdsAny := lastHeld[p]
			isFromEarlierLeader := holdsAny && last >= mem.delivered
			wasSkippedEarlier := holdsAny && mem.inherited && last < d.st.partitions[p].cursor
			mem.unaccounted = stale[p] || isFromEarlierLeader || wasSkippedEarlier
			mem.reportedEnd = 0
			if holdsAny {
				mem.reportedEnd = last + 1
				d.activate(p)
			}
		}
		partitions[i] = call.AssignedPartition{Partition: p, Fence: mem.fence}
		if !mem.isMoving() {
			continue
		}
		if released[mem.handover.id] && !mem.handover.released {
			h.Probe(probe.PartitionReleased)
			mem.handover.released = true
		}
		partitions[i].Handover = mem.handover.id
		partitions[i].TimeLeft = max(0, mem.handover.began.Add(t.ack).Sub(h.Now()))
	}
	return partitions
}

func setOf[T comparable](values []T) map[T]bool {
	set := make(map[T]bool, len(values))
	for _, v := range values {
		set[v] = true
	}
	return set
}

// isDrained reports whether a moving partition's owner has finished with it.
func (d *orderedDelivery) isDrained(p model.Partition) bool {
	mem, part := d.at(p), &d.st.partitions[p]
	if s := d.ls.sessions[part.owner]; s == nil || !s.reports {
		return mem.out(part) == 0 // this owner would never release it
	}
	// A message that came back is no longer out, but the handler of its batch may still run.
	allAcked := mem.delivered <= part.cursor
	return mem.handover.released || (allAcked && !mem.unaccounted && !mem.skippedOut)
}

// seekBarrier holds back the deliveries of a key-ordered subscription after a seek, which has ended all leases. A key
// could otherwise be handled by a second member while the first is still at an earlier delivery.
type seekBarrier struct {
	generation model.Generation // of the seek; 0: there is no barrier
	until      model.Mono
}

// lastSeek bounds the time of a coordinator's latest seek, of any subscription. Every replica keeps it in memory, so
// that a new leader can put up the barriers of the previous one.
type lastSeek struct {
	state  seekKnowledge
	before model.Mono // with seekSeen
}

type seekKnowledge uint8

const (
	noSeek seekKnowledge = iota
	seekSeen
	seekInSnapshot // a snapshot may cover a seek, at the latest when this replica next reads its clock
)

// observe precedes an entry or a leadership. c may be nil.
func (s *lastSeek) observe(h group.Host, c command) {
	movesCursors := false
	switch c.(type) {
	case *seekCommand, *importCommand, *restoreCommand:
		movesCursors = true
	}
	if movesCursors || s.state == seekInSnapshot {
		*s = lastSeek{state: seekSeen, before: h.Now()}
	}
}

// seeked puts up a barrier for the latest seek, if the subscription has had one.
func (d *sharedDelivery) seeked(h host.Group, unfinished []deliveredMessage, t *terms) {
	d.seekedLeases.add(unfinished, h.Now(), t)
	if !d.st.keyed || d.m.lastSeek.state == noSeek {
		return
	}
	first := model.FirstGeneration(d.st.id)
	for p := range d.st.partitions {
		if fence := d.st.partitions[p].fence; fence > max(first, d.barrier.generation) {
			d.barrier = seekBarrier{generation: fence, until: d.m.lastSeek.before.Add(t.ack)}
		}
	}
}

// earlierReportsEnd returns when the handlers of a member that has reported only to an earlier leader have stopped.
func (d *sharedDelivery) earlierReportsEnd(t *terms) model.Mono {
	return d.m.lead.since.Add(min(t.session, t.ack))
}

// isBehindBarrier reports whether deliveries must wait, and removes a barrier that has ended.
func (d *sharedDelivery) isBehindBarrier(h host.Group) bool {
	if d.seekedLeases.blocksDelivery(h.Now()) {
		return true
	}
	if d.barrier.generation == 0 {
		return false
	}
	t := d.m.terms(h, d.st.id)
	earlierReportsCount := h.Now() < d.earlierReportsEnd(&t) && compat.Active(h.Catalog()) >= compat.V5
	mayRunStaleHandler := func(mb member) bool {
		s := d.ls.sessions[mb.id]
		mayReport := s != nil && (s.reports || (s.inherited && earlierReportsCount))
		return mayReport && d.worker(mb.id).settled < d.barrier.generation
	}
	if h.Now() < d.barrier.until && slices.ContainsFunc(d.st.members, mayRunStaleHandler) {
		h.Probe(probe.SeekAwaitsHandlers)
		return true
	}
	d.barrier = seekBarrier{}
	return false
}

// report notes which seeks a member has settled, and returns the partitions of those that it does not know.
func (d *sharedDelivery) report(_ host.Group, req *call.ReportMember, _ *terms) (seeked []call.AssignedPartition) {
	if len(req.Report.Stale) == 0 {
		worker := d.worker(req.Member)
		worker.settled = max(worker.settled, min(req.Report.Generation, d.st.generation))
	}
	first := model.FirstGeneration(d.st.id) // no message was delivered below it
	for p := range d.st.partitions {
		if fence := d.st.partitions[p].fence; fence > max(req.Report.Generation, first) {
			seeked = append(seeked, call.AssignedPartition{Partition: model.Partition(p), Fence: fence})
		}
	}
	return seeked
}

func (d *sharedDelivery) awaitsMembers() bool { return d.barrier.generation != 0 }
