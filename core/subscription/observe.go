package subscription

import (
	"cmp"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// This file connects core/subscription to the coordinator, and collects the facts of a diagnosis.

const (
	// Only the first notedFailures failed messages of a partition keep a report, with at most maxNoteBytes of the error.
	notedFailures = 16
	maxNoteBytes  = 300

	// repeatedAttempts is the count from which a diagnosis prefers a failed message to earlier ones.
	repeatedAttempts = call.Repeated
)

func (s scope) observe(h group.Host) {
	d := s.m.delivery(s.st)
	isAttended := len(s.st.Members()) > 0
	s.ls.health.Observe(h.Now(), len(s.st.Partitions()), func(p model.Partition) healthObservation {
		part := s.st.Partition(p)
		counts := healthCounts{Completed: uint64(part.Cursor()) + part.AckedAhead(), Returned: part.Returned()}
		first := d.firstLease(p)
		isAttended = isAttended || first.Holder != 0
		isBusy := first.Holder != 0 || part.Failure(part.Cursor()) != nil
		return healthObservation{healthCounts: counts, Cursor: part.Cursor(), First: first, IsBusy: isBusy}
	})
	s.ls.health.attended(h.Now(), isAttended)
}

// observeAck takes an item of an ack that is about to be proposed.
func (s scope) observeAck(h group.Host, member model.MemberID, asked want) {
	item := asked.AckItem
	part := s.st.Partition(item.Partition)
	if item.Void || !part.AcksAnything(item) {
		return
	}
	s.ls.successes++
	s.ls.health.Succeeded(h.Now(), item.Partition, item.End())
	d := s.m.delivery(s.st)
	last := state.Place{Partition: item.Partition, Offset: item.End() - 1}
	// The ack of an earlier delivery does not show that the present holder has read the message, or can handle it.
	if isLate := asked.lastDelivery != 0 && asked.lastDelivery < part.Leases().Find(last.Offset).Delivery; isLate {
		s.countSuccesses(h.Now(), nil, item)
		return
	}
	lease := d.leaseOf(last)
	s.ls.health.Settled(h.Now(), lease)
	holder := s.holderOf(lease)
	if holder == nil { // a detached lease counts for the caller, as in observeNack
		holder = s.ls.sessions[member]
	}
	s.countSuccesses(h.Now(), holder, item)
	if lease.Holder != 0 {
		d.acked(h.Now(), last)
		s.noteSuccess(h, last, lease)
	}
}

// observeNack takes a nack that is about to be proposed.
func (s scope) observeNack(h group.Host, w *wait, req *call.NackCursors) {
	last := req.Offsets[len(req.Offsets)-1]
	if s.st.InRange(last.Partition) != nil {
		return
	}
	lease := s.m.delivery(s.st).leaseOf(state.Place{Partition: last.Partition, Offset: last.Offset})
	s.ls.health.Settled(h.Now(), lease)
	if holder := s.holderOf(lease); holder != nil && !req.Unsent {
		holder.work.settledAt = h.Now()
	}
	// Any caller can nack a detached lease, under any name.
	if w.holder = s.st.NameOf(lease.Holder); w.holder == "" && s.st.Member(req.Member) != nil {
		w.holder = req.Member
	}
	// From cluster version 8 on, an entry records such a failure, and observeFailures sees it.
	if req.Unavailable != "" && lease.Holder != 0 && !s.ls.statesVerdicts {
		s.ls.health.Failed(h.Now(), healthFailure{PartitionOffset: last, Member: w.holder,
			Error: shortenError(req.Unavailable), Unavailable: true})
	}
}

// observeFailures takes a nack or an expiry that was just applied.
func (s scope) observeFailures(h group.Host, p *proposal, c state.Command, out *state.Outcome) {
	var nack failureReport
	isUnavailable := false
	if len(p.waits) > 0 {
		req := p.waits[0].req.(*call.NackCursors)
		isUnavailable = req.Unsent
		nack.member = p.waits[0].holder
		nack.text = shortenError(req.Unavailable)
		if req.Detail != nil {
			nack.text = shortenError(req.Detail.Error)
		}
	}
	t := s.m.terms(h, s.st.ID())
	for _, at := range state.FailedIn(c, out) {
		part := s.noted(at.Partition)
		f := part.Failure(at.Offset)
		if f == nil {
			continue
		}
		note := nack
		if first := s.ls.health.First(at.Partition); first.Holder != 0 && first.Offset == at.Offset {
			note.member = cmp.Or(note.member, s.st.NameOf(first.Holder))
			note.heldFor = h.Now().Sub(first.Since)
		}
		s.countFailure(h.Now(), f, &note, &t)
		if f.Deferred() {
			continue
		}
		failingFor := f.FailingFor(s.m.state.Clock().Aged)
		if part.FailedAt(at.Offset) < notedFailures {
			note.failsAlone = s.failsAlone(h.Now(), note.member, s.ls.health.FailingFor(h.Now(), failingFor, 0))
			part.notes.edit(at.Offset).report = &note
		}
		if len(part.Failed()) > notedFailures {
			part.notes.edit(part.Failed()[notedFailures].Offset()).report = nil
		}
		s.ls.health.Failed(h.Now(), healthFailure{
			PartitionOffset: call.PartitionOffset{Partition: at.Partition, Offset: at.Offset},
			Member:          note.member,
			Error:           note.text,
			FailingFor:      failingFor,
			Unavailable:     isUnavailable,
			WasOvertaken:    failingFor > h.Now().Sub(s.m.lead.since) && part.Acked().Within(at.Offset, state.NoEnd) > 0,
		})
	}
}

func shortenError(text string) string {
	if len(text) <= maxNoteBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxNoteBytes], "") + "..."
}

// describeHealth adds the facts of a diagnosis to a description.
func (s scope) describeHealth(h group.Host, d *call.Description, t *terms) {
	s.observe(h)
	now, age := h.Now(), s.m.age(h)
	d.Health = call.Health{
		Now:     max(1, h.Wall()),
		Pause:   s.m.describePause(h, s.st, s.ls),
		Breaker: s.describeBreaker(h, t),
		Failing: s.ls.health.Failing(now),
		Window:  s.ls.health.Window(now),
	}
	if dropped := s.st.Discards(); dropped.Count > 0 {
		d.Health.Discards = call.Discards{Count: dropped.Count, LastAgo: time.Duration(age - dropped.LastAt),
			Last: call.PartitionOffset{Partition: dropped.Last.Partition, Offset: dropped.Last.Offset}}
	}
	if len(s.st.Members()) == 0 {
		d.Health.UnattendedFor = time.Duration(age - s.st.Used())
		// The coordinator learns of a subscription with its first request, which may be this one.
		if def, ok := h.Catalog().SubscriptionByID(s.st.ID()); ok && s.st.Joins() == 0 {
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
		facts.AckedAhead = part.AckedAhead()
		if s.st.Shared() {
			seen := uint64(part.Edge()-part.Cursor()) - part.Acked().Within(part.Cursor(), part.Edge())
			facts.Waiting = seen - part.Leased()
		}
		facts.Failed = s.describeFailed(part, now, age)
		if refusesAcks(d.Cursors[i].Obstacle) && facts.Running.Offset != part.Cursor() {
			facts.Running = call.RunningMessage{} // its handler may have ended long ago
		}
		if facts.Running.Present {
			facts.Running.Member = s.st.NameOf(s.ls.health.First(p).Holder)
		}
		if f := part.Failure(part.Cursor()); f != nil {
			facts.Deferred = f.Deferred()
			// Nobody could have pulled it during its delay.
			facts.IdleFor = min(facts.IdleFor, max(0, now.Sub(part.delayEnd(part.Cursor()))))
		}
		d.Cursors[i].Health = facts
		if t.statesVerdicts {
			d.Cursors[i].Ready = s.describeReady(p, now, age)
		}
		for _, sequence := range part.Letters().Next {
			d.Health.DeadLetters += uint64(sequence.Next)
		}
	}
}

// describeReady tells the messages that could be handled now from those in a backoff.
func (s scope) describeReady(p model.Partition, now model.Mono, age model.Wall) call.Ready {
	part, delivery := s.noted(p), s.m.delivery(s.st)
	out := call.Ready{Known: true, Untried: s.firstUntried(p), Retrying: uint64(len(part.Failed()))}
	if s.needsScan(p) {
		scan := s.scanOf(p)
		out.Untried = scan.To
		out.IsUnmatched = !scan.mayHaveMatch
	}
	for i := range part.Failed() {
		offset := part.Failed()[i].Offset()
		if delivery.leaseOf(state.Place{Partition: p, Offset: offset}).Holder == 0 {
			note := part.notes.find(offset)
			out.DueFor = max(out.DueFor, min(now.Sub(note.until), time.Duration(age-note.lastAt)))
		}
	}
	return out
}

// firstUntried returns a partition's first unacknowledged offset that has never come back.
func (s scope) firstUntried(p model.Partition) model.Offset {
	part := s.st.Partition(p)
	offset := part.Acked().Free(max(part.Cursor(), part.LogStart()))
	for part.Failure(offset) != nil {
		offset = part.Acked().Free(offset + 1)
	}
	return offset
}

// describeFailed returns the first message that has failed repeatedly, or else the first that has failed.
func (s scope) describeFailed(p notedPartition, now model.Mono, age model.Wall) call.FailedMessage {
	var first, repeated *state.Failure
	for i := 0; i < len(p.Failed()) && repeated == nil; i++ {
		f := &p.Failed()[i]
		if f.Deferred() || f.Failures() == 0 {
			continue
		}
		first = cmp.Or(first, f)
		if f.Attempts() >= repeatedAttempts {
			repeated = f
		}
	}
	f := cmp.Or(repeated, first)
	if f == nil {
		return call.FailedMessage{}
	}
	out := call.FailedMessage{Present: true, Offset: f.Offset(), Attempts: f.Attempts(), Cause: causeNames[f.Cause()]}
	note := p.notes.find(f.Offset())
	out.For = s.ls.health.FailingFor(now, f.FailingFor(age), time.Duration(age-note.lastAt))
	if note.report != nil {
		out.Member, out.Error = note.report.member, note.report.text
	}
	return out
}

func (d *orderedDelivery) firstLease(p model.Partition) healthLease {
	return d.leaseOf(state.Place{Partition: p, Offset: d.st.Partition(p).Cursor()})
}

func (d *orderedDelivery) leaseOf(at state.Place) healthLease {
	mem, part := d.at(at.Partition), d.st.Partition(at.Partition)
	owner := d.ls.sessions[part.Owner()]
	if owner == nil || part.IsAcked(at.Offset) {
		return healthLease{}
	}
	for _, l := range mem.leases {
		if at.Offset < l.to {
			return healthLease{Holder: owner.joined, Offset: at.Offset, Since: l.since}
		}
	}
	// Only the owner's reports show what it still has from an earlier leader.
	if at.Offset >= mem.delivered && at.Offset < min(mem.reportedEnd, mem.backFrom) {
		return healthLease{Holder: owner.joined, Offset: at.Offset, Since: d.m.lead.since}
	}
	return healthLease{}
}

func (d *sharedDelivery) firstLease(p model.Partition) healthLease {
	for l := range d.noted(p).timedLeases() {
		if l.State.Expires() {
			return healthLease{Holder: l.Session, Offset: l.From, Since: l.Since}
		}
	}
	return healthLease{}
}

func (d *sharedDelivery) leaseOf(at state.Place) healthLease {
	part := d.noted(at.Partition)
	held := part.Leases().Find(at.Offset)
	if !held.State.HasLease() {
		return healthLease{}
	}
	return healthLease{Holder: held.Session, Offset: at.Offset, Since: part.notes.timers.Since(at.Offset)}
}
