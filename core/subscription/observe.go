package subscription

import (
	"cmp"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/group"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/health"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file connects core/internal/health to the coordinator, and collects the facts of a diagnosis.

const (
	// Only the first notedFailures failed messages of a partition keep a report, with at most maxNoteBytes of the error.
	notedFailures = 16
	maxNoteBytes  = 300

	// repeatedAttempts is the count from which a diagnosis prefers a failed message to earlier ones.
	repeatedAttempts = call.Repeated
)

func (s scope) observe(h group.Host) {
	d := s.m.delivery(s.st)
	isAttended := len(s.st.members) > 0
	s.ls.health.Observe(h.Now(), len(s.st.partitions), func(p model.Partition) health.Observation {
		part := &s.st.partitions[p]
		counts := health.Counts{Completed: uint64(part.cursor) + part.ackedAhead(), Returned: part.returned}
		first := d.firstLease(p)
		isAttended = isAttended || first.Holder != 0
		return health.Observation{Counts: counts, Cursor: part.cursor, First: first}
	})
	s.ls.health.Attended(h.Now(), isAttended)
}

func (p *partition) ackedAhead() uint64 { return p.acked.within(p.cursor, noEnd) }

// observeAck takes an item of an ack that is about to be proposed.
func (s scope) observeAck(h group.Host, asked want) {
	item := asked.ackItem
	part := &s.st.partitions[item.partition]
	if item.void || !part.acksAnything(item) {
		return
	}
	s.ls.health.Succeeded(h.Now(), item.partition, item.end())
	d := s.m.delivery(s.st)
	last := place{item.partition, item.end() - 1}
	// The ack of an earlier delivery does not show that the present holder has read the message, or can handle it.
	if isLate := asked.lastDelivery != 0 && asked.lastDelivery < part.leases.Find(last.offset).Delivery; isLate {
		s.countSuccesses(h.Now(), nil, item)
		return
	}
	lease := d.leaseOf(last)
	s.ls.health.Settled(h.Now(), lease)
	s.countSuccesses(h.Now(), s.holderOf(lease), item)
	d.succeeded(h.Now(), last)
}

// observeNack takes a nack that is about to be proposed.
func (s scope) observeNack(h group.Host, w *wait, req *call.NackCursors) {
	last := req.Offsets[len(req.Offsets)-1]
	if s.st.inRange(last.Partition) != nil {
		return
	}
	lease := s.m.delivery(s.st).leaseOf(place{last.Partition, last.Offset})
	s.ls.health.Settled(h.Now(), lease)
	if holder := s.holderOf(lease); holder != nil && !req.Unsent {
		holder.work.settledAt = h.Now()
	}
	// Any caller can nack a detached lease, under any name.
	if w.holder = s.st.nameOf(lease.Holder); w.holder == "" && s.st.member(req.Member) != nil {
		w.holder = req.Member
	}
	if req.Unavailable != "" && lease.Holder != 0 {
		s.ls.health.Failed(h.Now(), health.Failure{PartitionOffset: last, Member: w.holder,
			Error: shortenError(req.Unavailable), Unavailable: true})
	}
}

// observeFailures takes a nack or an expiry that was just applied.
func (s scope) observeFailures(h group.Host, p *proposal, c command, out *outcome) {
	var nack failureReport
	if len(p.waits) > 0 {
		req := p.waits[0].req.(*call.NackCursors)
		nack.member = p.waits[0].holder
		if req.Detail != nil {
			nack.text = shortenError(req.Detail.Error)
		}
	}
	t := s.m.terms(h, s.st.id)
	for _, at := range failedIn(c, out) {
		part := s.noted(at.partition)
		f := part.failure(at.offset)
		if f == nil {
			continue
		}
		note := nack
		if first := s.ls.health.First(at.partition); first.Holder != 0 && first.Offset == at.offset {
			note.member = cmp.Or(note.member, s.st.nameOf(first.Holder))
			note.heldFor = h.Now().Sub(first.Since)
		}
		s.countFailure(h.Now(), f, &note, &t)
		if f.deferred {
			continue
		}
		failingFor := f.failingFor(s.m.state.clock.Aged)
		part.notes.edit(at.offset).addFailedOn(note.member)
		if part.failedAt(at.offset) < notedFailures {
			note.failsAlone = s.failsAlone(h.Now(), note.member, s.ls.health.FailingFor(h.Now(), failingFor, 0))
			part.notes.edit(at.offset).report = &note
		}
		if len(part.failed) > notedFailures {
			part.notes.edit(part.failed[notedFailures].offset).report = nil
		}
		s.ls.health.Failed(h.Now(), health.Failure{
			PartitionOffset: call.PartitionOffset{Partition: at.partition, Offset: at.offset},
			Member:          note.member,
			Error:           note.text,
			FailingFor:      failingFor,
		})
	}
}

func shortenError(text string) string {
	if len(text) <= maxNoteBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxNoteBytes], "") + "..."
}

// nameOf returns the member of a session, or "" if it has ended or belongs to a single pull.
func (s *subscription) nameOf(session uint64) model.MemberID {
	if mb := s.session(session); mb != nil {
		return mb.id
	}
	return ""
}

// describeHealth adds the facts of a diagnosis to a description.
func (s scope) describeHealth(h group.Host, d *call.Description) {
	s.observe(h)
	now, age := h.Now(), s.m.age(h)
	d.Health = call.Health{
		Now:     max(1, h.Wall()),
		Pause:   s.m.describePause(h, s.st, s.ls),
		Breaker: s.describeBreaker(h),
		Failing: s.ls.health.Failing(now),
		Window:  s.ls.health.Window(now),
	}
	if dropped := s.st.discards; dropped.count > 0 {
		d.Health.Discards = call.Discards{Count: dropped.count, LastAgo: time.Duration(age - dropped.lastAt),
			Last: call.PartitionOffset{Partition: dropped.last.partition, Offset: dropped.last.offset}}
	}
	if len(s.st.members) == 0 {
		d.Health.UnattendedFor = time.Duration(age - s.st.used)
		// The coordinator learns of a subscription with its first request, which may be this one.
		if def, ok := h.Catalog().SubscriptionByID(s.st.id); ok && s.st.joins == 0 {
			d.Health.UnattendedFor = max(d.Health.UnattendedFor, time.Duration(h.Wall()-def.Created))
		}
	}
	for i := range d.Members {
		if session := s.ls.sessions[d.Members[i].ID]; session != nil {
			d.Members[i].Client = session.client
		}
	}
	for i := range d.Cursors {
		p, part := model.Partition(i), s.noted(model.Partition(i))
		facts := s.ls.health.Describe(now, p)
		facts.AckedAhead = part.ackedAhead()
		if s.st.shared() {
			seen := uint64(part.edge()-part.cursor) - part.acked.within(part.cursor, part.edge())
			facts.Waiting = seen - part.leased()
		}
		facts.Failed = s.describeFailed(part, now, age)
		if refusesAcks(d.Cursors[i].Obstacle) && facts.Running.Offset != part.cursor {
			facts.Running = call.RunningMessage{} // its handler may have ended long ago
		}
		if facts.Running.Present {
			facts.Running.Member = s.st.nameOf(s.ls.health.First(p).Holder)
		}
		if f := part.failure(part.cursor); f != nil {
			facts.Deferred = f.deferred
			// Nobody could have pulled it during its delay.
			facts.IdleFor = min(facts.IdleFor, max(0, now.Sub(part.delayEnd(part.cursor))))
		}
		d.Cursors[i].Health = facts
		for _, sequence := range part.letters.next {
			d.Health.DeadLetters += uint64(sequence.next)
		}
	}
}

// describeFailed returns the first message that has failed repeatedly, or else the first that has failed.
func (s scope) describeFailed(p notedPartition, now model.Mono, age model.Wall) call.FailedMessage {
	var first, repeated *failure
	for i := 0; i < len(p.failed) && repeated == nil; i++ {
		f := &p.failed[i]
		if f.deferred || f.failures() == 0 {
			continue
		}
		first = cmp.Or(first, f)
		if f.attempts >= repeatedAttempts {
			repeated = f
		}
	}
	f := cmp.Or(repeated, first)
	if f == nil {
		return call.FailedMessage{}
	}
	out := call.FailedMessage{Present: true, Offset: f.offset, Attempts: f.attempts, Cause: causeNames[f.cause]}
	note := p.notes.find(f.offset)
	out.For = s.ls.health.FailingFor(now, f.failingFor(age), time.Duration(age-note.lastAt))
	if note.report != nil {
		out.Member, out.Error = note.report.member, note.report.text
	}
	return out
}

// failingFor returns 0 for a failure from before cluster version 6.
func (f *failure) failingFor(age model.Wall) time.Duration {
	if f.since == 0 {
		return 0
	}
	return time.Duration(age - f.since)
}

func (d *orderedDelivery) firstLease(p model.Partition) health.Lease {
	return d.leaseOf(place{p, d.st.partitions[p].cursor})
}

func (d *orderedDelivery) leaseOf(at place) health.Lease {
	mem, part := d.at(at.partition), &d.st.partitions[at.partition]
	owner := d.ls.sessions[part.owner]
	if owner == nil || part.isAcked(at.offset) {
		return health.Lease{}
	}
	for _, l := range mem.leases {
		if at.offset < l.to {
			return health.Lease{Holder: owner.joined, Offset: at.offset, Since: l.since}
		}
	}
	// Only the owner's reports show what it still has from an earlier leader.
	if at.offset >= mem.delivered && at.offset < min(mem.reportedEnd, mem.backFrom) {
		return health.Lease{Holder: owner.joined, Offset: at.offset, Since: d.m.lead.since}
	}
	return health.Lease{}
}

func (d *orderedDelivery) oldestLease() model.Mono {
	oldest := model.Never
	for p := range d.st.partitions {
		if lease := d.firstLease(model.Partition(p)); lease.Holder != 0 {
			oldest = min(oldest, lease.Since)
		}
	}
	return oldest
}

func (d *orderedDelivery) leasedEnds() (ends []place) {
	for i := range d.st.partitions {
		p := model.Partition(i)
		if end := max(d.at(p).leased, d.at(p).reportedEnd); end > d.st.partitions[i].cursor {
			ends = append(ends, place{p, end})
		}
	}
	return ends
}

func (d *sharedDelivery) firstLease(p model.Partition) health.Lease {
	for l := range d.noted(p).timedLeases() {
		if l.State.Expires() {
			return health.Lease{Holder: l.Session, Offset: l.From, Since: l.Since}
		}
	}
	return health.Lease{}
}

func (d *sharedDelivery) leaseOf(at place) health.Lease {
	part := d.noted(at.partition)
	held := part.leases.Find(at.offset)
	if !held.State.HasLease() {
		return health.Lease{}
	}
	return health.Lease{Holder: held.Session, Offset: at.offset, Since: part.notes.timers.Since(at.offset)}
}

func (d *sharedDelivery) oldestLease() model.Mono {
	oldest := model.Never
	for p := range d.st.partitions {
		for l := range d.noted(model.Partition(p)).timedLeases() {
			if l.State.Expires() {
				oldest = min(oldest, l.Since)
			}
		}
	}
	return oldest
}

// leasedEnds has nothing to add, because Apply knows the leases.
func (*sharedDelivery) leasedEnds() []place { return nil }
