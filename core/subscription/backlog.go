package subscription

import (
	"time"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// backlog summarizes the unacknowledged messages of a shared subscription. The leader
// builds it at most once per applied entry, so the cost of checking a waiting pull does
// not depend on the number of leases.
type backlog struct {
	applied  uint64 // lead.applied when it was built
	builtAt  model.Mono
	attempts uint32     // the attempt limit that it was built for
	expires  model.Mono // when the next redelivery delay ends

	leased     uint64
	members    map[uint64]*memberBacklog // by session number; only members with leases
	partitions []partitionBacklog
	isolated   map[state.Place]isolation // the messages that are ready for an isolated last attempt
	suspects   int                       // among those
	surplus    map[partitionKey]bool     // see key_share.go; nil if no rule applies
	keyLeases  map[partitionKey]int      // likewise
	supply     *supply                   // nil until needed, and after a pull has reported a read

	hasUnreceived bool // some member has such leases
}

// backlogSummaries caches a backlog for each kind of terms.
type backlogSummaries struct{ all, untried *backlog }

// forgetUnreceived follows an extension, which can show that a client has received a message after all.
func (s *backlogSummaries) forgetUnreceived() {
	for _, b := range []*backlog{s.all, s.untried} {
		if b != nil && b.hasUnreceived {
			*s = backlogSummaries{}
		}
	}
}

type memberBacklog struct {
	leased       uint64
	unreceived   uint64 // of those; see isUnreceived
	bytes        uint64 // of the other leased messages, if their size is known
	keyReady     bool   // a message is ready whose key this member holds
	holdsSuspect bool
	since        model.Mono // when its oldest lease began; 0: it has none

	latestDelivery uint64 // the highest among its leases
}

// isSlow reports whether the member has held a message for slowLease.
func (mb memberBacklog) isSlow(now model.Mono) bool {
	return mb.since != 0 && now.Sub(mb.since) >= slowLease
}

type partitionBacklog struct {
	leased int
	// ready counts the messages below the edge that any member may take. With key order
	// only the first message of each key counts.
	ready uint64
	keys  lease.Availability // the zero value without key order, or if every tracked message is leased
	heads state.Intervals    // with key order, the messages that ready counts, except isolated ones
}

// member returns a session's summary, which is zero if it holds no lease.
func (b *backlog) member(session uint64) memberBacklog {
	if mb := b.members[session]; mb != nil {
		return *mb
	}
	return memberBacklog{}
}

// room returns the number of messages that the in-flight limits leave to a session.
func (b *backlog) room(session uint64, t *terms) uint64 {
	return state.Remaining(b.member(session).leased, b.leased, t.member, t.total)
}

// backlog returns the current summary of a shared subscription.
func (d *sharedDelivery) backlog(h group.Host, t *terms) *backlog {
	now, cached := h.Now(), &d.summaries.all
	if t.credit.retries == 0 {
		cached = &d.summaries.untried
	}
	if b := *cached; b != nil && d.isCurrent(b, now, t) {
		return b
	}
	b := &backlog{applied: d.m.lead.applied, builtAt: now, attempts: t.attempts, expires: d.backlogExpiry(now),
		members: map[uint64]*memberBacklog{}, partitions: make([]partitionBacklog, len(d.st.Partitions())),
		isolated: map[state.Place]isolation{}}
	for i := range d.st.Partitions() {
		b.partitions[i].leased = b.addLeases(d, d.noted(model.Partition(i)), t)
	}
	if d.st.Keyed() {
		d.findSurplus(h, b)
	}
	for i := range d.st.Partitions() {
		switch part := d.noted(model.Partition(i)); {
		case !d.st.Keyed():
			b.addUnordered(part, model.Partition(i), now, t)
		case b.partitions[i].leased < part.Leases().Len():
			b.addKeyed(part, model.Partition(i), now, t)
		}
	}
	*cached = b
	return b
}

// backlogExpiry returns when a summary that is built now misses the end of a delay.
func (d *sharedDelivery) backlogExpiry(now model.Mono) model.Mono {
	failed := 0
	for i := range d.st.Partitions() {
		failed += len(d.st.Partitions()[i].Failed())
	}
	return max(d.nextRedelivery(now), now.Add(time.Duration(failed)*latePerFailure))
}

func (d *sharedDelivery) isCurrent(b *backlog, now model.Mono, t *terms) bool {
	mayHaveSurplus := d.st.Keyed() && b.leased > 0 && len(d.st.Members()) > 1
	if mayHaveSurplus && now.Sub(b.builtAt) >= surplusLifetime {
		return false
	}
	return b.applied == d.m.lead.applied && b.attempts == t.attempts && now < b.expires
}

// addLeases counts a partition's leases by member and returns their number.
func (b *backlog) addLeases(d *sharedDelivery, p notedPartition, t *terms) (leased int) {
	var mb *memberBacklog
	var session uint64
	for l := range p.timedLeases() {
		if l.Session != session {
			session = l.Session
			mb = b.members[session]
			if mb == nil {
				mb = &memberBacklog{}
				b.members[session] = mb
			}
			mb.holdsSuspect = mb.holdsSuspect || p.isolationOf(p.Failure(l.From), t) == suspect
		}
		if mb.since == 0 || l.Since < mb.since {
			mb.since = l.Since
		}
		mb.latestDelivery = max(mb.latestDelivery, l.Delivery)
		mb.leased += l.Count()
		if d.isUnreceived(&l) {
			mb.unreceived += l.Count()
			b.hasUnreceived = true
		} else {
			mb.bytes += uint64(l.Bytes) * l.Count()
		}
		leased += int(l.Count())
	}
	b.leased += uint64(leased)
	return leased
}

func (b *backlog) addUnordered(p notedPartition, n model.Partition, now model.Mono, t *terms) {
	edge, ready := p.Edge(), &b.partitions[n].ready
	// Messages that came back without an attempt have neither a slot nor a failure.
	untracked := uint64(edge-p.Cursor()) - p.Acked().Within(p.Cursor(), edge) - uint64(p.Leases().Len())
	for i := range p.Failed() {
		f := &p.Failed()[i]
		// An operator can skip a message that no pull has reached.
		if p.Leases().IsLeased(f.Offset()) || f.Offset() >= edge {
			continue
		}
		untracked--
		if !p.withheld(f.Offset(), now, t) {
			*ready++
			b.addIsolated(state.Place{Partition: n, Offset: f.Offset()}, p.isolationOf(f, t))
		}
	}
	*ready += min(untracked, t.maxWindowRoom(p.Partition))
}

func (b *backlog) addKeyed(p notedPartition, n model.Partition, now model.Mono, t *terms) {
	pb := &b.partitions[n]
	pb.keys = p.Leases().Availability(func(o model.Offset) lease.Readiness {
		isSurplus := len(b.surplus) > 0 && b.surplus[partitionKey{n, p.Leases().Find(o).Key}]
		switch {
		case isSurplus, p.withheld(o, now, t):
			return lease.Withheld
		case p.isolationOf(p.Failure(o), t) != notIsolated:
			return lease.Isolated
		}
		return lease.Ready
	})
	pb.heads = state.IntervalsOf(pb.keys.Heads)
	pb.ready = pb.heads.Within(0, state.NoEnd) + uint64(len(pb.keys.Isolated))
	for _, o := range pb.keys.Isolated {
		b.addIsolated(state.Place{Partition: n, Offset: o}, p.isolationOf(p.Failure(o), t))
	}
	for session := range pb.keys.Holders { // order: it only sets flags
		b.members[session].keyReady = true
	}
}

// withheld reports whether a message is delayed, is being dead-lettered, or is a retry beyond the pull's credit.
func (p notedPartition) withheld(o model.Offset, now model.Mono, t *terms) bool {
	if t.credit.retries == 0 && p.Failure(o) != nil {
		return true
	}
	return p.delayEnd(o) > now || p.Closed(o, t.attempts)
}

// unavailable lists, in ascending order, the unacknowledged messages that a session
// cannot take.
func (pb *partitionBacklog) unavailable(
	p notedPartition, session uint64, now model.Mono, t *terms,
) (out state.Intervals) {
	for r := range pb.keys.Unavailable(p.Leases(), session) {
		out.Push(r.From)
		out[len(out)-1].To = r.To
	}
	var withheld state.Intervals
	for _, f := range p.Failed() {
		if p.withheld(f.Offset(), now, t) {
			withheld.Push(f.Offset())
		}
	}
	out.AddAll(withheld, 0)
	return out
}

func (d *sharedDelivery) memberStatus(h group.Host, mb *state.Member) memberStatus {
	t := d.m.terms(h, d.st.ID())
	b := d.backlog(h, &t)
	return memberStatus{leased: b.member(mb.Joined()).leased, isolated: b.isolates(mb.Joined())}
}

// partitionStatus reports a member's limit only if all members are limited.
func (d *sharedDelivery) partitionStatus(p model.Partition, limited memberLimits, t *terms) partitionStatus {
	part := d.st.Partition(p)
	status := partitionStatus{part.Leased(), d.at(p).deliveredAt, noLimit}
	if len(limited) > 0 && len(limited) == len(d.st.Members()) {
		status.limit = limited[d.st.Members()[0].ID()]
	} else if t.maxWindowRoom(part) == 0 {
		status.limit = limitWindow
	}
	return status
}
