package state

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
)

// Shared reports whether the subscription is in shared mode.
func (s *Subscription) Shared() bool { return s.mode == model.ModeShared }

// Session finds the member whose session has this number.
func (s *Subscription) Session(joined uint64) *Member {
	i := slices.IndexFunc(s.members, func(m Member) bool { return m.joined == joined })
	if i < 0 {
		return nil
	}
	return &s.members[i]
}

// Held counts the messages that are out, with one session and with all.
func (s *Subscription) Held(session uint64) (own, all uint64) {
	for p := range s.partitions {
		ownHere, allHere := s.partitions[p].leases.Count(session)
		own += ownHere
		all += allHere
	}
	return own, all
}

// room is how many messages more a session may be given; total 0: no limit.
func (s *Subscription) room(session, member, total uint64) uint64 {
	own, all := s.Held(session)
	return Remaining(own, all, member, total)
}

// Remaining returns the room that the limits leave, given a member's leases and all leases.
func Remaining(own, all, member, total uint64) uint64 {
	room := member - min(own, member)
	if total != 0 {
		room = min(room, total-min(all, total))
	}
	return room
}

// Edge is the end of what was ever looked at, or is acked there: a filter's passes
// lie beyond the frontier.
func (p *Partition) Edge() model.Offset { return p.acked.Free(max(p.frontier, p.cursor)) }

// Leased counts the messages that are out.
func (p *Partition) Leased() uint64 {
	_, all := p.leases.Count(0)
	return all
}

// Closed says whether a message is on its way to the dead letters: its attempts
// are used up, or it is being moved.
func (p *Partition) Closed(o model.Offset, attempts uint32) bool {
	return p.isBeingDeadLettered(o) || p.Failure(o).Exhausted(attempts)
}

// taking is what one pull takes of one partition.
type taking struct {
	grant    lease.Grant
	room     uint64 // messages still wanted
	attempts uint32 // of a message at most; 0: without end
	window   int    // tracked messages and failures of the partition together at most
	keyed    bool
	scans    bool // it records keys and leases nothing
	keyScan  lease.KeyScan
}

// full says that a message not seen before may not be looked at: each that is
// out may come back, and has to be counted then.
func (p *Partition) full(t *taking) bool { return p.leases.Len()+len(p.failed) >= t.window }

// take leases what of [from, to) is open to the session, in order, and says what
// it was. keys has one hash per message, where keys are kept in order.
func (p *Partition) take(t *taking, from, to model.Offset, keys []uint32) (taken Intervals) {
	if t.keyed {
		return p.takeKeyed(t, from, to, keys)
	}
	window := int64(t.window - p.leases.Len() - len(p.failed))
	for x := p.RunFrom(from, to); x.From < x.To && t.room > 0; x = p.RunFrom(x.To, to) {
		if p.leases.IsLeased(x.From) || p.Closed(x.From, t.attempts) {
			continue
		}
		n := min(x.Count(), t.room)
		if p.Failure(x.From) == nil {
			if window <= 0 {
				break
			}
			n = min(n, uint64(window))
		}
		x.To = x.From + model.Offset(n)
		taken.Add(x)
		t.room, window = t.room-n, window-int64(n)
	}
	if n := len(taken); n > 0 {
		p.frontier = max(p.Edge(), taken[n-1].To)
		p.leases.Take(taken.leaseRanges(), &t.grant)
	}
	return taken
}

// RunFrom returns the first unacknowledged messages of [from, to) that a lease treats alike:
// those of one lease, a single one that has failed or is being dead-lettered, or all up to the next
// of these. The result is empty if none is left.
func (p *Partition) RunFrom(from, to model.Offset) Interval {
	o := p.acked.Free(max(from, p.cursor))
	if o >= to {
		return Interval{}
	}
	if tracked := p.leases.Next(o); !tracked.IsEmpty() {
		if tracked.From <= o {
			return Interval{o, min(to, tracked.To)}
		}
		to = min(to, tracked.From)
	}
	if k := p.acked.At(o); k < len(p.acked) {
		to = min(to, p.acked[k].From)
	}
	if k := p.FailedAt(o); k < len(p.failed) {
		to = min(to, max(p.failed[k].offset, o+1))
	}
	if moving, ok := p.letters.move.nextFrom(o); ok {
		to = min(to, max(moving, o+1))
	}
	return Interval{o, to}
}

// takeKeyed goes on at the frontier only: the keys of all that lies below and is
// not acked are known, so that no message overtakes an earlier one of its key.
func (p *Partition) takeKeyed(t *taking, from, to model.Offset, keys []uint32) (taken Intervals) {
	for o := p.acked.Free(max(from, p.cursor)); o < to && t.room > 0; o = p.acked.Free(o + 1) {
		if o >= p.Edge() {
			if o > p.acked.Free(p.Edge()) || p.full(t) || uint64(o-from) >= uint64(len(keys)) {
				break
			}
			p.leases.Track(o, keys[o-from])
			p.frontier = o + 1
		}
		isTracked := t.keyScan.Seek(&p.leases, o)
		assert.That(isTracked, "with key order, the lease table has every unacknowledged message below the frontier")
		if t.scans || p.Closed(o, t.attempts) {
			continue
		}
		if t.keyScan.Take(&t.grant) {
			taken.Push(o)
			t.room--
		}
	}
	return taken
}

// recordEnded follows leases of a partition that have ended without an ack.
func (s *Subscription) recordEnded(n model.Partition, ended []lease.Ended) {
	if s.exactlyOnce.needsLedger() {
		s.exactlyOnce.ledger.Record(n, ended)
		s.exactlyOnce.ledger.Trim()
	}
}

// countAttempts records a failure for the messages of those leases that have failed.
func (s *Subscription) countAttempts(n model.Partition, ended []lease.Ended, limit int, why Reason, out *Outcome) {
	for _, l := range ended {
		if !l.Failed {
			continue
		}
		exempt := l.Delivery <= s.exemptDelivery
		for o := l.From; o < l.To; o++ {
			at := Place{n, o}
			// The window usually leaves room for the failure, but skipped messages can take it. The message then comes
			// back without using an attempt.
			_ = s.fail(at, limit, s.judge(at, exempt, why), out)
		}
	}
}

// endSession gives back the leases that depend on a session; who died counts an attempt of each.
func (s *Subscription) endSession(joined uint64, died bool, why Reason, out *Outcome) {
	for i := range s.partitions {
		ended := s.partitions[i].leases.EndSession(joined)
		s.recordEnded(model.Partition(i), ended)
		if died {
			s.countAttempts(model.Partition(i), ended, MaxFailed, why, out)
		}
	}
}

// Given lists what is still out of one delivery, as ranges with their attempts.
func (s *Subscription) Given(session, delivery uint64) (out []call.Range) {
	if delivery == 0 {
		return nil
	}
	for i := range s.partitions {
		var offsets Intervals
		for l := range s.partitions[i].leases.All() {
			if l.Delivery == delivery && (l.Session == session || l.Policy.OutlivesSession) {
				offsets.Add(Interval{l.From, l.To})
			}
		}
		out = s.partitions[i].ranges(out, model.Partition(i), offsets)
	}
	return out
}

// ranges appends intervals, cut where a message came back before.
func (p *Partition) ranges(out []call.Range, n model.Partition, xs Intervals) []call.Range {
	for _, x := range xs {
		out = p.Tries(out, call.Range{Partition: n, From: x.From, To: x.To})
	}
	return out
}

// checkLeases says which invariant the leases of a partition break.
func (s *Subscription) checkLeases(p *Partition) error {
	// takeKeyed asserts this, so a snapshot that breaks it must not load.
	unacked := uint64(p.Edge()-p.cursor) - p.acked.Within(p.cursor, p.Edge())
	if s.keyed && uint64(p.leases.Len()) < unacked {
		return fmt.Errorf("%d messages below the frontier are not acked, but %d have a key", unacked, p.leases.Len())
	}
	return p.leases.Check(lease.Bounds{
		Acked:        ackedOffsets{p},
		End:          p.Edge(),
		LastDelivery: s.deliveries,
		HasSession:   func(joined uint64) bool { return s.Session(joined) != nil },
	})
}
