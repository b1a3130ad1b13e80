package subscription

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A fence makes the coordinator refuse a member's acks, but it does not stop the member's handlers. A member that sends
// reports therefore gets time to finish them before its messages go to another: in ordered mode when a partition moves,
// and with key ordering after a seek (seek_wait.go).
// Either wait ends after an ack deadline. None of this is replicated.

// serveReport extends a member's leases, and responds with its assignment.
func (m *Machine) serveReport(
	h group.Host, w *wait, st *state.Subscription, ls *leadSubscription, req *call.ReportMember,
) {
	if err := cmp.Or(checkExtension(req.Extension), checkDrain(req.Report.Drain)); err != nil {
		m.finish(h, w, nil, err)
		return
	}
	if st.Member(req.Member) == nil || ls.leavingNow(req.Member) {
		m.confirm(h, w, nil, sessionOver(st, req.Member))
		return
	}
	t := m.terms(h, st.ID())
	assignment := &call.Assignment{Generation: st.Generation(), ValidFor: min(t.session, t.ack)}
	extended, err := m.extendLeases(h, st, ls, &req.ExtendLeases)
	if err != nil {
		m.finish(h, w, nil, err)
		return
	}
	assignment.Expired = extended.expired
	assignment.Skipped = ls.skips.list(h.Now(), t.session)
	assignment.Paused = st.Pause().On
	assignment.AcceptsUnstarted = st.Shared()
	if req.Extension != 0 {
		assignment.ValidFor = min(assignment.ValidFor, req.Extension)
	}
	if extended.expiring && st.Keyed() {
		assignment.ValidFor = 0 // later messages of the key, which are not listed yet, will come back with it
	}
	session := ls.sessions[req.Member]
	session.reports = true
	session.work.handlers = req.Report.Handlers
	session.work.reportedAt = h.Now()
	d := m.delivery(st)
	assignment.Partitions = d.report(h, req, &t)
	m.noteDrain(h, st, session, req)
	m.finishExtend(h, w, st, req.Member, extended.entry, assignment)
	if d.awaitsMembers() || req.Report.Drain != nil {
		m.advance(h, st.ID())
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
func (d *orderedDelivery) report(h group.Host, req *call.ReportMember, t *terms) []call.AssignedPartition {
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
			wasSkippedEarlier := holdsAny && mem.inherited && last < d.st.Partition(p).Cursor()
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
	mem, part := d.at(p), d.st.Partition(p)
	if s := d.ls.sessions[part.Owner()]; s == nil || !s.reports {
		return mem.out(part) == 0 // this owner would never release it
	}
	// A message that came back is no longer out, but the handler of its batch may still run.
	allAcked := mem.delivered <= part.Cursor()
	return mem.handover.released || (allAcked && !mem.unaccounted && !mem.skippedOut)
}
