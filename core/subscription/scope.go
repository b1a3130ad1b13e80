package subscription

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file implements call.Scope. A pull waits only behind reservations that cover its partitions, because the others
// would not find all of its messages.

// isOf reports whether a reservation belongs to a pull.
func (r *reservation) isOf(session uint64, scope *call.Scope) bool {
	return r.session == session && r.scope.Equal(scope)
}

// reservedAhead returns the number of reservations that a pull must wait behind, and their messages.
func (d *sharedDelivery) reservedAhead(scope *call.Scope) (pulls int, messages uint64) {
	for i := range d.reservations {
		if r := &d.reservations[i]; r.scope.Covers(scope) {
			pulls++
			messages += r.messages
		}
	}
	return pulls, messages
}

// startAtRandom moves the rotations to a partition of a scope. If pulls with different scopes took turns in one
// rotation, each could always arrive at the same partition.
func (d *sharedDelivery) startAtRandom(h group.Host, scope *call.Scope) {
	if scope == nil {
		return
	}
	origin := scope.Partitions[h.Rand()%uint64(len(scope.Partitions))]
	d.next, d.nextOld, d.nextHeads = origin, origin, origin
}

// yieldsToSuspect reports whether a pull must let one of its member's other scopes go first. A suspect needs a member
// without leases, which a backlog in another scope would otherwise never leave it.
func (c *competing) yieldsToSuspect(req *call.Grant, b *backlog, mb memberBacklog, now model.Mono) bool {
	if req.Scope == nil || b.suspects == 0 {
		return false
	}
	hasSuspect := false
	for at, level := range b.isolated { // order: any will do
		if level == suspect && req.Scope.Has(at.Partition) {
			hasSuspect = true
			break
		}
	}
	switch {
	case !hasSuspect:
		return now < c.suspectFirst
	case mb.leased > 0:
		c.suspectFirst = now.Add(req.Wait + reservationTimeout)
	default: // it reads now, and must not hold the others back for long if that fails
		c.suspectFirst = min(c.suspectFirst, now.Add(reservationTimeout))
	}
	return false
}

// waitLimit returns call.Granted.WaitLimit. franz-go sends its acks only after its current fetch, and librdkafka asks
// one node at a time. The limit grows with the time since the member's last delivery, so polls get rarer.
func (d *sharedDelivery) waitLimit(req *call.Grant, session uint64, b *backlog, t *terms, now model.Mono,
) time.Duration {
	deliveredAt := d.worker(req.Member).deliveredAt
	limit := max(minWaitLimit, now.Sub(deliveredAt)/2)
	if req.Scope == nil || deliveredAt == 0 || limit >= maxLinger {
		return 0
	}
	if holdsMessages := b.member(session).leased > 0; holdsMessages {
		return limit
	}
	for i := range d.st.Partitions() {
		if p := model.Partition(i); !req.Scope.Has(p) && d.known(b, p, t) > 0 {
			return limit
		}
	}
	return 0
}

// stalledScopes are the scopes whose first queued pull must go on waiting.
type stalledScopes []*call.Scope

func (s stalledScopes) holdsBack(w *wait, now model.Mono) bool {
	if !w.queued || now >= w.until {
		return false
	}
	req := w.req.(*call.Grant)
	return req.Wait > 0 && slices.ContainsFunc(s, req.Scope.Equal)
}
